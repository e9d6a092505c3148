//! Stores an endpoint's external labels and write relabeling with its queue. They apply only when samples are
//! sent, so `collector queue drain` needs them after the endpoint has left the configuration.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use component::RuleBlock;
use syntax::{Block, Scope};

/// The name of the file in the queue's directory.
pub const LABELING_FILE: &str = "labeling.alloy";

/// The settings that turn queued series into those that the backend gets.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Labeling {
    /// The component's external labels.
    pub external_labels: BTreeMap<String, String>,
    /// The endpoint's rules.
    #[syntax(block)]
    pub write_relabel_config: Vec<RuleBlock>,
}

impl Labeling {
    /// Reads the settings of the queue in `dir`. A queue without the file has none.
    ///
    /// # Errors
    /// Fails if the file is unreadable or invalid.
    pub fn read(dir: &Path) -> io::Result<Self> {
        match fs::read_to_string(dir.join(LABELING_FILE)) {
            Ok(text) => syntax::decode_str(&text, &Scope::new())
                .map_err(|errors| io::Error::new(io::ErrorKind::InvalidData, errors.to_string())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// Replaces the stored settings, if they differ.
    pub(super) fn store(&self, dir: &Path) -> io::Result<()> {
        if Self::read(dir).is_ok_and(|stored| stored == *self) {
            return Ok(());
        }

        let text: String = self.to_body().iter().map(ToString::to_string).collect();
        let temporary = dir.join(LABELING_FILE).with_added_extension("new");
        fs::write(&temporary, text)?;
        fs::File::options().write(true).open(&temporary)?.sync_all()?;
        fs::rename(temporary, dir.join(LABELING_FILE))
    }
}
