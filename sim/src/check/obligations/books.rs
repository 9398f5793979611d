//! Several books with common terms, as a check holds them.

use super::{Book, Terms};
use crate::check::{Observation, What, WorkKind};
use crate::world::World;

/// Books with common terms. Its owner subscribes to `WORK`.
#[derive(Debug, Clone)]
pub(crate) struct Books<T> {
    pub(crate) terms: T,
    pub(crate) books: Vec<Book>,
}

impl<T: Terms> Books<T> {
    pub(crate) fn observe(&mut self, seen: &Observation<'_>) {
        // A fault that begins after a deadline must not excuse it.
        match seen.what {
            What::Done(operation) if WorkKind::of(operation).is_some() => return,
            What::Done(_) | What::Network(_) => self.sample(seen.world),
            _ => self.terms.refresh(seen.world),
        }
        self.terms.observe(seen);
        for book in &mut self.books {
            book.observe(seen, &self.terms);
        }
    }

    /// Judges what is overdue.
    pub(crate) fn sample(&mut self, world: &World) {
        self.terms.refresh(world);
        for book in &mut self.books {
            book.judge(world, &self.terms, false);
        }
    }

    /// Returns the books of a run that has ended. It counts the last excuses, so call it once.
    pub(crate) fn close(&self, world: &World) -> Vec<Book> {
        let mut books = self.books.clone();
        for book in &mut books {
            book.judge(world, &self.terms, true);
        }
        books
    }
}
