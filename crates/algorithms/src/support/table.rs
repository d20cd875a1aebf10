//! Append-only tables, indexed by sequential ids that are valid for the whole run.

use std::marker::PhantomData;
use std::ops::{Deref, DerefMut, Index, IndexMut};

/// The ID of an item in a [`Table`].
pub trait Id: Copy {
    /// The ID of the item at `index`.
    fn of(index: usize) -> Self;
    /// The index of the item in its table.
    fn index(self) -> usize;
}

/// Items of one type, in insertion order.
#[derive(Clone, Debug)]
pub struct Table<I, T> {
    items: Vec<T>,
    marker: PhantomData<fn(I)>,
}

impl<I, T> Default for Table<I, T> {
    fn default() -> Table<I, T> {
        Table { items: Vec::new(), marker: PhantomData }
    }
}

impl<I: Id, T> Table<I, T> {
    /// Appends an item and returns its ID.
    pub fn push(&mut self, item: T) -> I {
        let id = self.next_id();
        self.items.push(item);
        id
    }

    /// The ID that the next item will get.
    pub fn next_id(&self) -> I {
        I::of(self.items.len())
    }

    /// All ids, in order.
    pub fn ids(&self) -> impl Iterator<Item = I> + use<I, T> {
        (0..self.items.len()).map(I::of)
    }

    /// All items with their IDs, in order.
    pub fn entries(&self) -> impl Iterator<Item = (I, &T)> {
        self.items.iter().enumerate().map(|(index, item)| (I::of(index), item))
    }
}

impl<I: Id, T> Index<I> for Table<I, T> {
    type Output = T;

    #[inline]
    fn index(&self, id: I) -> &T {
        &self.items[id.index()]
    }
}

impl<I: Id, T> IndexMut<I> for Table<I, T> {
    #[inline]
    fn index_mut(&mut self, id: I) -> &mut T {
        &mut self.items[id.index()]
    }
}

impl<I, T> Deref for Table<I, T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        &self.items
    }
}

impl<I, T> DerefMut for Table<I, T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.items
    }
}

impl<'a, I, T> IntoIterator for &'a Table<I, T> {
    type Item = &'a T;
    type IntoIter = std::slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.iter()
    }
}

impl<'a, I, T> IntoIterator for &'a mut Table<I, T> {
    type Item = &'a mut T;
    type IntoIter = std::slice::IterMut<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.iter_mut()
    }
}

/// Implements indexing by ID for a type that owns tables, without exposing insertion or removal.
#[macro_export]
macro_rules! found_by_id {
    ($owner:ty { $($table:ident[$id:ty] => $thing:ty),+ $(,)? }) => {
        $(
            impl std::ops::Index<$id> for $owner {
                type Output = $thing;

                #[inline]
                fn index(&self, id: $id) -> &$thing {
                    &self.$table[id]
                }
            }

            impl std::ops::IndexMut<$id> for $owner {
                #[inline]
                fn index_mut(&mut self, id: $id) -> &mut $thing {
                    &mut self.$table[id]
                }
            }
        )+
    };
}

pub use found_by_id;
