//! The page of the playground: one HTML file, from the files in `playground/` and `page/`.

use serde::Serialize;

use crate::page;

const TEMPLATE: &str = include_str!("playground/playground.html");
const STYLE: &str = include_str!("playground/playground.css");

/// The modules that follow those of a run's page, each after those that it imports.
const MODULES: [&str; 6] = [
    include_str!("playground/address.js"),
    include_str!("playground/changes.js"),
    include_str!("playground/editor.js"),
    include_str!("playground/engine.js"),
    include_str!("playground/book.js"),
    include_str!("playground/playground.js"),
];

/// The modules of the worker that runs WebAssembly.
const WORKER: [&str; 2] =
    [include_str!("playground/wasi.js"), include_str!("playground/worker.js")];

/// The page. `book.js` describes its `catalog`. With the program as WebAssembly, the page needs
/// nothing else; without, it asks the server that it came from.
#[must_use]
pub fn render(catalog: &impl Serialize, program: Option<&[u8]>) -> String {
    let parts = [
        ("{{style}}", page::style() + STYLE),
        ("{{script}}", page::script(&page::MODULES) + &page::script(&MODULES)),
        ("{{worker}}", page::script(&WORKER)),
        ("{{catalog}}", page::pack(page::data(catalog).as_bytes())),
        ("{{program}}", program.map(page::pack).unwrap_or_default()),
    ];
    page::fill(TEMPLATE, &parts)
}
