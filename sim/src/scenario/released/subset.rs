//! The conversion between a public struct and its table in the model.

/// A struct with some of the keys of a table.
pub(super) trait Subset: Sized {
    /// The model's type for the table.
    type Whole: Default + PartialEq;

    /// Copies the keys that this struct has.
    fn part_of(whole: &Self::Whole) -> Self;

    /// Overwrites the keys that this struct has, and keeps the others.
    fn write_to(&self, whole: &mut Self::Whole);

    /// Returns the table, with defaults for the other keys.
    fn whole(&self) -> Self::Whole {
        let mut whole = Self::Whole::default();
        self.write_to(&mut whole);
        whole
    }

    /// Converts a table, unless that would lose a key.
    fn exactly(whole: &Self::Whole) -> Option<Self> {
        Some(Self::part_of(whole)).filter(|part| part.whole() == *whole)
    }
}

impl<T: Subset> Subset for Option<T> {
    type Whole = Option<T::Whole>;

    fn part_of(whole: &Self::Whole) -> Self {
        whole.as_ref().map(T::part_of)
    }

    fn write_to(&self, whole: &mut Self::Whole) {
        match self {
            Some(part) => part.write_to(whole.get_or_insert_default()),
            None => *whole = None,
        }
    }
}

/// A list holds only the entries that fit, and replaces all entries.
impl<T: Subset> Subset for Vec<T> {
    type Whole = Vec<T::Whole>;

    fn part_of(whole: &Self::Whole) -> Self {
        whole.iter().filter_map(T::exactly).collect()
    }

    fn write_to(&self, whole: &mut Self::Whole) {
        *whole = self.iter().map(T::whole).collect();
    }
}

/// Implements [`Subset`]. The `same` fields have one type in both structs, and the `nested` ones are
/// subsets themselves.
macro_rules! subset {
    ($part:ty => $whole:ty; same: $($same:ident),*; $(nested: $($nested:ident),*;)?) => {
        impl Subset for $part {
            type Whole = $whole;

            fn part_of(whole: &$whole) -> Self {
                Self {
                    $($same: Clone::clone(&whole.$same),)*
                    $($($nested: Subset::part_of(&whole.$nested),)*)?
                }
            }

            fn write_to(&self, whole: &mut $whole) {
                $(whole.$same.clone_from(&self.$same);)*
                $($(self.$nested.write_to(&mut whole.$nested);)*)?
            }
        }
    };
}

pub(super) use subset;
