//! Prints the series of all collectors, and their errors as comments. The tests in `tests/system` run this
//! program, because it cross-compiles much faster than the collector.

use std::process::ExitCode;

use windows_host::{Collector, Cpu, LogicalDisk, Net, Os, Report, Services, System};

fn main() -> ExitCode {
    let Some(mut host) = windows_host::local() else {
        eprintln!("this program requires Windows");
        return ExitCode::FAILURE;
    };

    let collectors: [Box<dyn Collector>; 6] = [
        Box::new(Cpu::default()),
        Box::new(LogicalDisk { filter: Box::new(|_| true), has_metrics: true }),
        Box::new(Net { filter: Box::new(|_| true), has_metrics: true, has_nic_info: true }),
        Box::new(Os),
        Box::new(Services { filter: Box::new(|_| true) }),
        Box::new(System::default()),
    ];
    let mut report = Report::default();
    for mut collector in collectors {
        collector.collect(&mut *host, &mut report);
    }

    print!("{report}");
    for error in &report.errors {
        println!("# {error}");
    }
    ExitCode::SUCCESS
}
