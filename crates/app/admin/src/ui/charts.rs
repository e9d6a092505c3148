//! Small inline charts. They use SVG attributes, because the content security policy forbids `style`.

use std::fmt::Write as _;

use super::page::OVERLOAD_RATIO;

/// Draws a sparkline, scaled from 0 to the highest value.
pub(super) fn sparkline(values: &[u64]) -> String {
    let max = values.iter().copied().max().unwrap_or_default().max(1) as f64;
    let mut path = String::new();
    for (index, value) in values.iter().enumerate() {
        let step = if index == 0 { 'M' } else { ' ' };
        let _ = write!(path, "{step}{index},{:.1}", 19.0 - *value as f64 / max * 18.0);
    }
    let (first, last) =
        (values.first().copied().unwrap_or_default(), values.last().copied().unwrap_or_default());
    format!(
        "<svg class=\"spark\" viewBox=\"0 0 {} 20\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"from {first} to {last}\">\
         <path d=\"{path}\"/></svg>",
        values.len().saturating_sub(1).max(1)
    )
}

/// Draws a horizontal bar whose length is a fraction from 0 to 1.
pub(super) fn bar(fraction: f64) -> String {
    format!(
        "<svg class=\"bar share\" viewBox=\"0 0 100 8\" preserveAspectRatio=\"none\" aria-hidden=\"true\">\
         <rect y=\"1\" width=\"{:.1}\" height=\"6\"/></svg>",
        fraction * 100.0
    )
}

/// Draws loads as bars up to twice the mean, which a line marks. One bar is horizontal, several are vertical.
pub(super) fn load_bars(loads: &[f64]) -> String {
    let length = |load: f64| load.min(2.0) * 50.0;
    let class = |load: f64| if load > OVERLOAD_RATIO { " class=\"over\"" } else { "" };
    if let [load] = *loads {
        return format!(
            "<svg class=\"bar\" viewBox=\"0 0 100 8\" preserveAspectRatio=\"none\" aria-hidden=\"true\">\
             <rect y=\"1\" width=\"{:.0}\" height=\"6\"{}/><line x1=\"50\" x2=\"50\" y2=\"8\"/></svg>",
            length(load),
            class(load)
        );
    }
    let bar = |(index, load): (usize, &f64)| {
        let height = length(*load).round();
        format!(
            "<rect x=\"{}\" y=\"{}\" width=\"3\" height=\"{height}\"{}/>",
            index * 4,
            100.0 - height,
            class(*load)
        )
    };
    format!(
        "<svg class=\"strip\" viewBox=\"0 0 {width} 100\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"Load of each node\">\
         {}<line x2=\"{width}\" y1=\"50\" y2=\"50\"/></svg>",
        loads.iter().enumerate().map(bar).collect::<String>(),
        width = loads.len() * 4,
    )
}
