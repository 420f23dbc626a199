//! Three ways to draw files: as a row, in close-up, and as cards in a level of an LSM tree.
//!
//! Each layout draws from `y` downwards, and returns where it ends.

use crate::animation::WIDTH;
use crate::animation::records::file::{FileRecord, RecordFile, RecordState};
use crate::diagram::canvas::{Canvas, width};

pub(super) const ROW: i32 = 23;
/// In a row, the records of a file are between its label and a remark.
pub(super) const LEFT: i32 = 92;
pub(super) const RIGHT: i32 = WIDTH - 62;
/// The number of cards, or of records in close-up, that fit side by side.
const COLUMNS: usize = 4;
/// The room for a record in close-up, with its state below it.
const CELL_WIDTH: i32 = 94;
const CELL_HEIGHT: i32 = 72;
/// The left edge of the first card, the room for each card, and the height of a line in it.
const CARDS_LEFT: i32 = 54;
const CARD_WIDTH: i32 = 85;
const CARD_LINE: i32 = 17;
/// A level has room for this many records in a card, so that it seldom changes its height.
const CARD_RECORDS_MIN: usize = 2;

/// Draws a file as its label and a line of records, which wraps if it is too long.
pub(super) fn draw_row(canvas: &mut Canvas, file: &RecordFile, mut y: i32) -> i32 {
    draw_label(canvas, file, (8, y + 14), LEFT);

    let mut x = LEFT;
    for record in &file.records {
        let box_width = (width(&record.text, 10) + 12).min(RIGHT - LEFT);
        if x + box_width > RIGHT {
            x = LEFT;
            y += ROW - 2;
        }
        draw_record(canvas, file, record, [x, y, box_width, ROW - 4]);
        x += box_width + 2;
    }
    canvas.label((x + 4, y + 14), "small warm", remark(file));
    y + ROW
}

/// Draws a file as a frame with a grid of large records, each with its state below it.
pub(super) fn draw_close_up(canvas: &mut Canvas, file: &RecordFile, y: i32) -> i32 {
    let height = ROW + CELL_HEIGHT * file.records.len().div_ceil(COLUMNS).max(1) as i32;
    canvas.rect([8, y, WIDTH - 16, height], "region", "");
    draw_label(canvas, file, (15, y + 15), RIGHT - 20);
    if file.damage().is_none() {
        canvas.label((RIGHT, y + 15), "small warm", remark(file));
    }

    for (row, records) in (0..).zip(file.records.chunks(COLUMNS)) {
        for (column, record) in (0..).zip(records) {
            let left = 14 + CELL_WIDTH * column;
            let top = y + ROW + CELL_HEIGHT * row;
            let box_width = CELL_WIDTH - 4;
            draw_record(canvas, file, record, [left, top, box_width, CELL_HEIGHT - 24]);

            let text_class = match record.state {
                RecordState::Synced => "small dim",
                RecordState::Unsynced | RecordState::Truncated => "small warm",
                RecordState::Lost | RecordState::Torn | RecordState::Rejected(_) => "small bad",
            };
            canvas.centred(
                (left + box_width / 2, top + CELL_HEIGHT - 10),
                text_class,
                record.state.name(),
            );
        }
    }
    y + height
}

/// Draws a level as a frame with a grid of cards, one for each file.
pub(super) fn draw_level(canvas: &mut Canvas, label: &str, files: &[&RecordFile], y: i32) -> i32 {
    let records = files.iter().map(|file| file.records.len()).fold(CARD_RECORDS_MIN, usize::max);
    // A card has a line for its label, and one below it for a remark.
    let row_height = CARD_LINE * (records as i32 + 2) + 3;
    let height = row_height * files.len().div_ceil(COLUMNS).max(1) as i32;

    canvas.rect([8, y, WIDTH - 12, height], "region", "");
    canvas.clipped((13, y + 16), "small", label, CARDS_LEFT - 13);

    for (row, files) in (0..).zip(files.chunks(COLUMNS)) {
        for (column, file) in (0..).zip(files) {
            draw_card(canvas, file, (CARDS_LEFT + CARD_WIDTH * column, y + 4 + row_height * row));
        }
    }
    y + height
}

fn draw_card(canvas: &mut Canvas, file: &RecordFile, (x, y): (i32, i32)) {
    let box_width = CARD_WIDTH - 3;
    let box_height = CARD_LINE * (file.records.len() as i32 + 1) + 1;
    let class = match (file.is_deleted(), file.is_read) {
        (true, _) => "region",
        (false, true) => "card wall",
        (false, false) => "box",
    };

    canvas.rect([x, y, box_width, box_height], class, "");
    draw_label(canvas, file, (x + 5, y + 12), box_width - 10);
    for (line, record) in (1..).zip(&file.records) {
        draw_record(
            canvas,
            file,
            record,
            [x + 2, y + CARD_LINE * line, box_width - 4, CARD_LINE - 2],
        );
    }
    canvas.centred((x + box_width / 2, y + box_height + 11), "small warm", remark(file));
}

fn draw_label(canvas: &mut Canvas, file: &RecordFile, position: (i32, i32), width_max: i32) {
    let text_class = if file.is_deleted() { "small dim" } else { "small" };
    canvas.clipped(position, text_class, file.label.as_deref().unwrap_or_default(), width_max);
}

fn draw_record(canvas: &mut Canvas, file: &RecordFile, record: &FileRecord, area: [i32; 4]) {
    let (class, text_class) = match record.state {
        RecordState::Lost | RecordState::Torn | RecordState::Rejected(_) => ("lost", "small"),
        RecordState::Unsynced if !file.is_deleted() => ("info", "small"),
        RecordState::Synced if !file.is_deleted() => ("ok", "small"),
        _ => ("region", "small dim"),
    };

    let [x, y, box_width, box_height] = area;
    canvas.rect(area, class, &record.text);
    if matches!(record.state, RecordState::Torn | RecordState::Rejected(_)) {
        // Half of the record is filled, up to a jagged edge.
        let teeth = "l5 4l-5 4".repeat((box_height / 8).unsigned_abs() as usize);
        let outline = format!("M{x} {y}h{}{teeth}V{}H{x}z", box_width / 2, y + box_height);
        canvas.path(&outline, "warm f", &format!("{} is torn", record.text));
    }
    canvas.fitted((x + box_width / 2, y + box_height / 2 + 4), text_class, &record.text, box_width);
}

/// A word about the latest thing that happened to a file; empty if there is none.
fn remark(file: &RecordFile) -> &'static str {
    match file.damage() {
        Some(RecordState::Rejected(_)) => "invalid",
        Some(state) => state.name(),
        None if file.is_deleted() => "deleted",
        None if file.records.is_empty() => "empty",
        None if file.is_read => "read",
        None => "",
    }
}
