//! The style of diagrams: their own background, colours for light and dark mode, and shapes that are clear without colours.
//!
//! Colours are written out twice, because not every program that draws SVG supports variables.

/// The style sheet, arrow heads and hatchings.
pub(super) const STYLE: &str = r#"<style>
text{font-family:Helvetica,Arial,sans-serif;fill:#1f2528}
.ground{fill:#fdfdfc;stroke:#dfe3e3}.card{fill:#fdfdfc}
.title{font-size:17px;font-weight:bold}.name{font-size:14px;font-weight:bold}.step{font-size:13px}
.bad{font-weight:bold}
.small{font-size:11px}.dim{fill:#646e73}
.halo{font-size:11px;fill:#646e73;stroke:#fdfdfc;stroke-width:4px;stroke-linejoin:round;paint-order:stroke}
.bad,.head-bad{fill:#b3261e}.edge-bad{stroke:#b3261e;stroke-width:2}
.on{fill:#fdfdfc;font-size:11px;font-weight:bold}
.arrow{stroke:#a9b1b4;stroke-width:1.2;fill:none}.head{fill:#a9b1b4}
.stop{stroke:#646e73;stroke-width:2;fill:none}
.leads{stroke:#1f6f8b;stroke-width:2.4}.head-leads{fill:#1f6f8b}
.box{fill:#fdfdfc;stroke:#a9b1b4}.box-leads{fill:#fdfdfc;stroke:#1f6f8b;stroke-width:2}
.box-cause{fill:#fdfdfc;stroke:#b3261e;stroke-width:2.5}
.badge{fill:#1f2528}.badge.wrong{fill:#b3261e}.badge-text{fill:#fdfdfc;font-size:11px;font-weight:bold}
.g0{fill:#8b979c}.g1{fill:#3b82a0}.g2{fill:#b0713a}.g3{fill:#6d6bb3}.g4{fill:#4d8a5f}.g5{fill:#a85a84}.f{fill-opacity:.3}
.up{fill:#dfe3e3}
.down{stroke:#a9b1b4;stroke-width:1.5;stroke-dasharray:2 5}.client{stroke:#dfe3e3}.hatch{stroke:#646e73;stroke-width:1.5}
.wall{stroke:#c08a2d;stroke-width:1.5}
.grid{stroke:#1f2528;stroke-opacity:.13}.done{fill:#a9cdb8}
.ok{fill:#a9cdb8;stroke:#3f7a5a}.fail{fill:#fdfdfc;stroke:#a9b1b4;stroke-dasharray:4 3}
.info{fill:#fdfdfc;stroke:#c08a2d;stroke-dasharray:3 2}
@media(prefers-color-scheme:dark){text{fill:#e4e8e9}.ground{fill:#15191b;stroke:#2c3438}.card{fill:#15191b}
.dim{fill:#98a3a8}
.halo{fill:#98a3a8;stroke:#15191b}.bad,.head-bad{fill:#ff8a7f}.edge-bad{stroke:#ff8a7f}.on{fill:#15191b}
.arrow{stroke:#74828a}.head{fill:#74828a}.stop{stroke:#98a3a8}.leads{stroke:#6fbfd9}.head-leads{fill:#6fbfd9}
.box{fill:#15191b;stroke:#74828a}.box-leads{fill:#15191b;stroke:#6fbfd9}
.box-cause{fill:#15191b;stroke:#ff8a7f}.badge{fill:#e4e8e9}.badge.wrong{fill:#ff8a7f}.badge-text{fill:#15191b}
.g0{fill:#7b868b}.g1{fill:#4f9dbd}.g2{fill:#c98a52}.g3{fill:#8e8ccf}.g4{fill:#66a87b}.g5{fill:#c275a0}
.up{fill:#2c3438}.down{stroke:#74828a}.client{stroke:#2c3438}.hatch{stroke:#98a3a8}.wall{stroke:#d6a552}
.grid{stroke:#e4e8e9;stroke-opacity:.16}.done{fill:#33614a}
.ok{fill:#33614a;stroke:#7fc49f}.fail{fill:#15191b;stroke:#74828a}.info{fill:#15191b;stroke:#d6a552}}
</style>
<defs>
<marker id="a" markerWidth="9" markerHeight="8" refX="8" refY="4" orient="auto" markerUnits="userSpaceOnUse">
<path d="M0 0L9 4L0 8z" class="head"/></marker>
<marker id="b" markerWidth="11" markerHeight="10" refX="10" refY="5" orient="auto"
 markerUnits="userSpaceOnUse"><path d="M0 0L11 5L0 10z" class="head-leads"/></marker>
<marker id="x" markerWidth="12" markerHeight="12" refX="6" refY="6" markerUnits="userSpaceOnUse">
<path d="M2 2L10 10M10 2L2 10" class="stop"/></marker>
<marker id="c" markerWidth="6" markerHeight="16" refX="3" refY="8" markerUnits="userSpaceOnUse">
<path d="M3 0V16" class="stop"/></marker>
<pattern id="h" width="6" height="6" patternUnits="userSpaceOnUse"><path d="M-1 7L7 -1" class="hatch"/>
</pattern>
<pattern id="p" width="6" height="5" patternUnits="userSpaceOnUse"><path d="M0 2H6" class="hatch"/></pattern>
<pattern id="w" width="8" height="8" patternUnits="userSpaceOnUse"><path d="M0 0L8 8M8 0L0 8" class="wall"/>
</pattern>
<pattern id="v" width="16" height="24" patternUnits="userSpaceOnUse">
<path d="M0 3q4 -5 8 0t8 0V10H0z" class="card"/><path d="M0 3q4 -5 8 0t8 0" class="arrow"/></pattern>
</defs>
"#;
