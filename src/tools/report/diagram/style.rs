//! The style of diagrams: their own background, colours for light and dark mode, and shapes that
//! are clear without colours.
//!
//! Colours are written out twice, because not every program that draws SVG supports variables.

/// The style sheet. Pages use it for their animations.
pub(crate) const STYLE: &str = include_str!("style.css");

/// The hatchings of pauses and of partitions.
pub(super) const DEFINITIONS: &str = concat!(
    r#"<defs>
<pattern id="p" width="6" height="5" patternUnits="userSpaceOnUse">"#,
    r#"<path d="M0 2H6" class="hatch"/></pattern>
<pattern id="w" width="8" height="8" patternUnits="userSpaceOnUse">"#,
    r#"<path d="M0 0L8 8M8 0L0 8" class="wall"/>
</pattern>
</defs>
"#
);
