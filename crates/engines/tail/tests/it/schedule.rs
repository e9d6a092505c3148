//! Randomized event sequences. `TAIL_SEED=<number>` repeats one, and `TAIL_SEEDS=<count>` runs more.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::support::{Scene, header};

fn play(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut scene = Scene::new();
    print!("\nevents of seed {seed}: ");
    if seed % 2 == 1 {
        scene.header = header();
    }
    // Separate logs with similar names and the same header. They are not targets.
    let neighbours = ["app.log_8443", "app.log.8443", "app-2.log"];
    neighbours.iter().for_each(|name| scene.append_to(name, &scene.header));
    scene.tick();
    scene.write(30);
    scene.round();
    for _ in 0..50 {
        let event = random.random_range(0..16);
        print!("{event} ");
        match event {
            0 => {
                scene.write(random.random_range(20..60));
                scene.rename();
                scene.tick();
                if random.random() {
                    scene.find();
                    scene.round();
                }
                scene.write(random.random_range(20..60));
                scene.find();
            }
            1 => {
                scene.write(random.random_range(20..60));
                // Poll first, because data that is written and truncated between two polls is undetectable if
                // its copy is overwritten.
                scene.round();
                scene.write(random.random_range(1..60));
                scene.copy_and_truncate();
                scene.tick();
                scene.write(random.random_range(20..60));
                scene.round();
            }
            2 => scene.compress(random.random_range(2..4)),
            3 => scene.kill(),
            4 => scene.sink.lose(),
            5 | 6 => scene.sink.settle(),
            7 => scene.sink.set_full(random.random()),
            8 => scene.wait(std::time::Duration::from_secs(10)),
            9 => scene.round(),
            10 => scene.compress_xz(random.random_range(2..4)),
            11 => neighbours.iter().for_each(|name| scene.append_to(name, "foreign\n")),
            12 => {
                scene.kill();
                // A restored file keeps only its modification time, which must then distinguish the files.
                scene.tick();
                scene.restore();
                scene.round();
            }
            13 => {
                // Lines that are not yet acknowledged cannot be read again from a deleted file.
                scene.sink.set_full(false);
                scene.round();
                scene.sink.settle();
                scene.round();
                scene.delete();
                scene.tick();
                scene.write(random.random_range(20..60));
                scene.round();
            }
            _ => scene.write(random.random_range(1..40)),
        }
    }
    scene.sink.set_full(false);
    scene.sink.lose();
    scene.round();
    scene.round();
    scene.check();
    assert_eq!(scene.sink.headers(), scene.headers_written);
    assert!(!scene.sink.unique().contains_key("foreign"), "received a line from another file");
}

#[test]
fn every_line_arrives_and_duplicates_are_identical() {
    if let Some(seed) = std::env::var("TAIL_SEED").ok().and_then(|seed| seed.parse().ok()) {
        return play(seed);
    }
    let seeds = std::env::var("TAIL_SEEDS").ok().and_then(|seeds| seeds.parse().ok());
    for seed in 0..seeds.unwrap_or(80) {
        if std::panic::catch_unwind(|| play(seed)).is_err() {
            panic!("seed {seed}");
        }
    }
}
