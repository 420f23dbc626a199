//! Maps times to positions in the picture.
//!
//! Time runs downwards, but not evenly: the distance between two moments depends on the height of their labels. A long time
//! without events is cut short, with a visible break.

use elara_base::primitives::sorted::SortedMap;

/// The minimal distance between two moments.
const GAP: i32 = 15;
const BREAK_HEIGHT: i32 = 38;
/// A gap between two moments is cut short if it is this many times as long as the median.
const LONG_GAP_FACTOR: u64 = 25;

/// Something that is drawn at a moment, and needs this height below it in its column.
#[derive(Clone, Copy, Debug)]
pub(super) struct SpaceNeed {
    pub at: u64,
    pub column: usize,
    pub height: i32,
}

/// The moments of a picture, from top to bottom, with their positions.
#[derive(Clone, Debug)]
pub(super) struct TimeScale {
    moments: Vec<(u64, i32)>,
    /// The breaks: the middle of each, and the time that it stands for.
    pub breaks: Vec<(i32, u64)>,
    /// The bottom of the last label.
    pub end: i32,
}

impl TimeScale {
    pub fn new(mut needs: Vec<SpaceNeed>, top: i32) -> Self {
        needs.sort_by_key(|need| need.at);
        let times: Vec<u64> = needs.iter().map(|need| need.at).collect();
        let mut gaps: Vec<u64> = times.windows(2).map(|two| two[1] - two[0]).collect();
        gaps.retain(|gap| *gap > 0);
        gaps.sort_unstable();
        let median_gap = gaps.get(gaps.len() / 2).copied().unwrap_or(1);
        let mut free: SortedMap<usize, i32> = SortedMap::new();
        let mut scale = Self { moments: Vec::new(), breaks: Vec::new(), end: top };
        for now in needs.chunk_by(|a, b| a.at == b.at) {
            let at = now[0].at;
            let lowest = now.iter().filter_map(|need| free.get(&need.column)).max();
            let lowest = lowest.copied().unwrap_or(top);
            let y = match scale.moments.last() {
                None => top,
                Some(&(previous, y)) if at - previous > median_gap * LONG_GAP_FACTOR => {
                    let below = lowest.max(y + GAP);
                    scale.breaks.push((below + BREAK_HEIGHT / 2 - 6, at - previous));
                    below + BREAK_HEIGHT
                }
                Some(&(_, y)) => lowest.max(y + GAP),
            };
            scale.moments.push((at, y));
            for need in now {
                let free = free.entry(need.column).or_default();
                *free = (*free).max(y + need.height);
                scale.end = scale.end.max(*free);
            }
        }
        scale
    }

    /// The position of a time. Times before the first moment or after the last one are clamped.
    pub fn y(&self, at: u64) -> i32 {
        let next = self.moments.partition_point(|(moment, _)| *moment < at);
        match (next.checked_sub(1).map(|previous| self.moments[previous]), self.moments.get(next)) {
            (_, Some(&(moment, y))) if moment == at => y,
            (Some((from, top)), Some(&(to, bottom))) => {
                let share = (at - from) as f64 / (to - from) as f64;
                top + (f64::from(bottom - top) * share) as i32
            }
            (Some((_, y)), None) | (None, Some(&(_, y))) => y,
            (None, None) => 0,
        }
    }

    /// The moments and their positions.
    pub fn moments(&self) -> &[(u64, i32)] {
        &self.moments
    }
}
