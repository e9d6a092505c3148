//! Takes the dead letters out of a stopped endpoint, and adds them to an endpoint of another node.

use std::collections::VecDeque;
use std::io;

use super::file::{FileNumber, LetterReader, StoredLetter};
use super::letter::{Letter, Note};
use super::store::DeadLetterStore;
use crate::endpoint::Endpoint;
use crate::payload::{MalformedRecord, Payload};

/// The memory of the letters that move at a time.
const BATCH_BYTES: usize = 1 << 20;

/// Dead letters on their way to another node.
pub struct LetterBatch<P> {
    /// A note for each payload, one per line, as in a file.
    pub notes: Vec<u8>,
    /// The payloads.
    pub payloads: Vec<P>,
}

/// Reads the dead letters of a stopped endpoint, oldest first.
pub struct LetterExport<'a, P: Payload> {
    store: &'a DeadLetterStore<P>,
    files: VecDeque<FileNumber>,
    /// Reads the first of `files`.
    reader: Option<LetterReader<P>>,
    /// The letters of the latest batch.
    current: Vec<StoredLetter<P>>,
}

impl<P: Payload> Endpoint<P> {
    /// Begins to read the dead letters. The endpoint must have stopped, without a successor.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    pub async fn export_dead_letters(&self) -> io::Result<LetterExport<'_, P>> {
        let store = &self.dead_letter_store;
        store.reopen();

        Ok(LetterExport { store, files: store.seal().await?.into(), reader: None, current: Vec::new() })
    }

    /// Stores the dead letters of another node. They keep their reason, their age and their automatic retries.
    ///
    /// # Errors
    /// Fails if the batch is malformed or cannot be written.
    pub async fn adopt_dead_letters(&self, batch: LetterBatch<P>) -> io::Result<()> {
        let notes = batch.notes.split(|byte| *byte == b'\n').map(Note::parse).collect::<Option<Vec<_>>>();
        let notes = notes.filter(|notes| notes.len() == batch.payloads.len());
        let notes = notes.ok_or_else(|| io::Error::other(MalformedRecord))?;

        let letters = notes.into_iter().zip(batch.payloads).map(|(note, payload)| Letter { note, payload });
        self.dead_letter_store.adopt(letters.collect()).await
    }
}

impl<P: Payload> LetterExport<'_, P> {
    /// Deletes the letters of the previous batch, which another node must have, and returns the next one.
    ///
    /// # Errors
    /// Fails if a file cannot be read or changed. The remaining letters stay.
    pub async fn advance(&mut self) -> io::Result<Option<LetterBatch<P>>> {
        while let Some(&file) = self.files.front() {
            let reader = match self.reader.take() {
                Some(reader) => {
                    self.store.commit(file, std::mem::take(&mut self.current), Vec::new()).await?;
                    Some(reader)
                }
                None => self.store.open(file).await?,
            };

            if let Some(mut reader) = reader {
                let read = attribution::spawn_blocking(move || (reader.read(BATCH_BYTES), reader));
                let (letters, reader) = read.await?;
                self.current = letters?;

                if !self.current.is_empty() {
                    self.reader = Some(reader);
                    return self.batch().map(Some);
                }
            }

            self.store.finish(file).await?;
            self.files.pop_front();
        }
        Ok(None)
    }

    fn batch(&self) -> io::Result<LetterBatch<P>> {
        let letters = self.current.iter().map(|stored| &stored.letter);
        let notes = letters.clone().map(|letter| serde_json::to_vec(&letter.note));

        Ok(LetterBatch {
            notes: notes.collect::<Result<Vec<_>, _>>()?.join(&b'\n'),
            payloads: letters.map(|letter| letter.payload.clone()).collect(),
        })
    }
}
