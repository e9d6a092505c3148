//! The seeds 1 to 1,000, ten in each test: `from_200::plus_30` runs 231 to 240.

macro_rules! hundreds {
    ($($module:ident = $start:literal),*) => {$(
        mod $module {
            tens!($start: plus_0 = 0, plus_10 = 10, plus_20 = 20, plus_30 = 30, plus_40 = 40);
            tens!($start: plus_50 = 50, plus_60 = 60, plus_70 = 70, plus_80 = 80, plus_90 = 90);
        }
    )*};
}

macro_rules! tens {
    ($start:literal: $($test:ident = $offset:literal),*) => {$(
        #[test]
        fn $test() {
            crate::system::seeds::check_ten($start, $offset);
        }
    )*};
}

hundreds!(from_0 = 0, from_100 = 100, from_200 = 200, from_300 = 300, from_400 = 400);
hundreds!(from_500 = 500, from_600 = 600, from_700 = 700, from_800 = 800, from_900 = 900);

fn check_ten(start: u64, offset: u64) {
    crate::seeds::check((1..=10).map(|number| start + offset + number));
}
