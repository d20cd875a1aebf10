//! Interned labels. Each string and each label set is stored once, and identified by a number.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use indexmap::IndexSet;

use crate::memo::Mixed;

/// An interned string: the name or the value of a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Symbol(u32);

impl Symbol {
    /// `__name__`, the label that holds the name of the metric.
    pub(crate) const NAME: Symbol = Symbol(0);
    /// The empty string. A label with this value is treated as missing.
    pub(crate) const EMPTY: Symbol = Symbol(1);
}

/// A label set, as interned (name, value) pairs sorted by the name's symbol.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels(Vec<(Symbol, Symbol)>);

impl Labels {
    /// The names of the labels.
    pub(crate) fn names(&self) -> Vec<Symbol> {
        self.0.iter().map(|(name, _)| *name).collect()
    }

    /// Sets `label`. The empty string removes it.
    pub(crate) fn set(&mut self, label: Symbol, value: Symbol) {
        match (self.0.binary_search_by_key(&label, |(name, _)| *name), value) {
            (Ok(at), Symbol::EMPTY) => drop(self.0.remove(at)),
            (Ok(at), _) => self.0[at].1 = value,
            (Err(_), Symbol::EMPTY) => {}
            (Err(at), _) => self.0.insert(at, (label, value)),
        }
    }
}

/// Interned [`Labels`]. The name of the metric is kept apart, because most operations drop or replace only that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Identity {
    pub(crate) name: Symbol,
    /// The index of the interned set of all other labels.
    set: u32,
}

impl Identity {
    /// No labels at all.
    pub(crate) const NONE: Identity = Identity { name: Symbol::EMPTY, set: 0 };

    pub(crate) fn unnamed(self) -> Identity {
        self.named(Symbol::EMPTY)
    }

    pub(crate) fn named(self, name: Symbol) -> Identity {
        Identity { name, ..self }
    }
}

/// All strings and label sets of a store.
///
/// Labels are ordered by their symbols, and some results are summed in that order. The order in which strings are
/// interned therefore affects the last digits of results.
#[derive(Clone, Debug)]
pub(crate) struct Symbols {
    texts: IndexSet<Box<str>, Mixed>,
    /// The total length of `texts`.
    bytes: usize,
    sets: IndexSet<Box<[(Symbol, Symbol)]>, Mixed>,
    /// A buffer for the set that is being built.
    pairs: Vec<(Symbol, Symbol)>,
}

impl Default for Symbols {
    fn default() -> Symbols {
        let texts = ["__name__", ""].into_iter().map(Box::from).collect();
        Symbols { texts, bytes: 0, sets: [Box::default()].into_iter().collect(), pairs: Vec::new() }
    }
}

fn number(index: usize) -> u32 {
    u32::try_from(index).expect("fewer than 2^32 strings or label sets fit in memory")
}

impl Symbols {
    pub(crate) fn intern(&mut self, text: &str) -> Symbol {
        self.find(text).unwrap_or_else(|| {
            self.bytes += text.len();
            Symbol(number(self.texts.insert_full(text.into()).0))
        })
    }

    /// The symbol of `text`, if it has been interned.
    pub(crate) fn find(&self, text: &str) -> Option<Symbol> {
        self.texts.get_index_of(text).map(|index| Symbol(number(index)))
    }

    pub(crate) fn text(&self, symbol: Symbol) -> &str {
        &self.texts[symbol.0 as usize]
    }

    /// The number of label sets, and the bytes of all strings.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.sets.len(), self.bytes)
    }

    pub(crate) fn identify(&mut self, labels: &Labels) -> Identity {
        match &labels.0[..] {
            [(Symbol::NAME, name), others @ ..] => Identity { name: *name, set: self.set(others) },
            all => Identity { name: Symbol::EMPTY, set: self.set(all) },
        }
    }

    fn set(&mut self, pairs: &[(Symbol, Symbol)]) -> u32 {
        number(self.sets.get_index_of(pairs).unwrap_or_else(|| self.sets.insert_full(pairs.into()).0))
    }

    fn pairs(&self, of: Identity) -> impl Iterator<Item = (Symbol, Symbol)> {
        let name = (of.name != Symbol::EMPTY).then_some((Symbol::NAME, of.name));
        name.into_iter().chain(self.sets[of.set as usize].iter().copied())
    }

    pub(crate) fn labels(&self, of: Identity) -> Labels {
        Labels(self.pairs(of).collect())
    }

    /// The value of `label`, the empty string if it is missing.
    pub(crate) fn get(&self, of: Identity, label: Symbol) -> Symbol {
        if label == Symbol::NAME {
            return of.name;
        }
        let pairs = &self.sets[of.set as usize];
        pairs.binary_search_by_key(&label, |(name, _)| *name).map_or(Symbol::EMPTY, |at| pairs[at].1)
    }

    /// Returns the label set `of` with `changes` applied. An empty value removes a label.
    pub(crate) fn with(&mut self, of: Identity, changes: &[(Symbol, Symbol)]) -> Identity {
        let mut labels = self.labels(of);
        changes.iter().for_each(|(label, value)| labels.set(*label, *value));
        self.identify(&labels)
    }

    /// Filters the label set `of`: keeps only the `listed` labels if `keeps_listed` is true, and otherwise drops them.
    pub(crate) fn filtered(&mut self, of: Identity, listed: &[Symbol], keeps_listed: bool) -> Identity {
        let keeps = |label: Symbol| listed.contains(&label) == keeps_listed;
        let all = &self.sets[of.set as usize];
        let mut pairs = std::mem::take(&mut self.pairs);
        pairs.clear();
        pairs.extend(all.iter().filter(|(label, _)| keeps(*label)));
        let set = if pairs.len() == all.len() { of.set } else { self.set(&pairs) };
        self.pairs = pairs;
        Identity { name: if keeps(Symbol::NAME) { of.name } else { Symbol::EMPTY }, set }
    }

    /// Compares two identities by their [`Labels`].
    pub(crate) fn compare(&self, a: Identity, b: Identity) -> Ordering {
        if a.name == b.name {
            return self.sets[a.set as usize].cmp(&self.sets[b.set as usize]);
        }
        self.pairs(a).cmp(self.pairs(b))
    }

    pub(crate) fn label_strings(&self, labels: &Labels) -> BTreeMap<String, String> {
        labels.0.iter().map(|&(label, value)| (self.text(label).to_owned(), self.text(value).to_owned())).collect()
    }
}
