//! The OpenMetrics format for floats in `le` and `quantile` labels. Prometheus 3 normalizes these label
//! values, so that a bucket's identity does not depend on the exporter's formatting (`model/labels`:
//! `FormatOpenMetricsFloat`).

/// Formats a float for an OpenMetrics label value: the shortest digits that round-trip, always with a decimal
/// point or an exponent.
#[must_use]
pub fn open_metrics_float(value: f64) -> String {
    // `%g` writes small whole numbers without a decimal point or an exponent. Zero loses its sign.
    if value.fract() == 0.0 && value.abs() < 1e6 {
        return format!("{}.0", value as i64);
    }
    go_compat::float::general_ties_to_even(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_are_formatted_like_go() {
        let cases = [
            (1.0, "1.0"),
            (0.0, "0.0"),
            (-0.0, "0.0"),
            (-1.0, "-1.0"),
            (10.0, "10.0"),
            (0.25, "0.25"),
            (0.001, "0.001"),
            (0.0001, "0.0001"),
            (0.00001, "1e-05"),
            (100_000.0, "100000.0"),
            (1_000_000.0, "1e+06"),
            (1_234_567.0, "1.234567e+06"),
            (-1_234_567_890.0, "-1.23456789e+09"),
            (-2_000_000.0, "-2e+06"),
            (9_007_199_254_740_991.0, "9.007199254740991e+15"),
            (123_456.7, "123456.7"),
            (1e21, "1e+21"),
            (1e-100, "1e-100"),
            (2.5e300, "2.5e+300"),
            (-0.05, "-0.05"),
            (123_450.0, "123450.0"),
            // Ties: two shortest representations are equally close to the exact value, 1.50000762939453125.
            (1.5 + 2_f64.powi(-17), "1.5000076293945312"),
            (-1.5 - 2_f64.powi(-17), "-1.5000076293945312"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ];
        for (value, text) in cases {
            assert_eq!(open_metrics_float(value), text);
        }
    }
}
