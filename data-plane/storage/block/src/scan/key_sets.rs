//! The *key sets* of a stripe say which attribute keys each span has, including those of its
//! resource, scope, events and links.
//!
//! A list of tag names then needs no values, and a read of all attributes of some spans needs only
//! their columns. The sets are stored by service, so the keys of other services cost nothing.

use std::collections::BTreeSet;

use takt_trace::{KeyColumn, NO_ROW, SpanColumns};

use super::{PartReader, PartWriter};
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::decompress;
use crate::index::column_directory::{AttributeScope, AttributeType};
use crate::{Error, Extent, FetchedRanges};

const PART: &str = "key sets";

/// Consecutive services share a page up to this size before compression.
const PAGE_BYTES: usize = 8 << 10;
/// Maximum number of sets of one service. A service with more has only the union of its sets.
const MAX_SETS: usize = 255;

/// Attribute keys, by scope.
#[derive(Debug, Default)]
pub struct KeyNames {
    by_scope: [BTreeSet<String>; 5],
    /// Whether there may be further keys than those of the spans that were asked about.
    pub is_superset: bool,
}

impl KeyNames {
    #[must_use]
    pub fn of_scope(&self, scope: AttributeScope) -> &BTreeSet<String> {
        &self.by_scope[scope as usize]
    }

    pub(crate) fn insert(&mut self, scope: AttributeScope, name: &str) {
        let names = &mut self.by_scope[scope as usize];
        if !names.contains(name) {
            names.insert(name.to_owned());
        }
    }
}

/// The location of a stripe's key sets.
#[derive(Debug)]
pub struct KeySets {
    /// The code after the last service of each page.
    ends: Vec<u32>,
    pages: Vec<Extent>,
}

/// Some spans of a stripe, as their numbers among the spans of their service.
#[derive(Debug)]
pub struct SpansByService(Vec<Vec<u32>>);

impl SpansByService {
    /// Groups the ascending `rows`. `stripe` must have the resource of each span of the stripe.
    #[must_use]
    pub fn new(stripe: &SpanColumns, rows: &[u32]) -> Self {
        let resources = &stripe.resources;
        let mut selected = vec![Vec::new(); resources.services.len()];
        let mut counts = vec![0; resources.services.len()];
        let service_of = |resource: &u32| resources.service[*resource as usize] as usize;

        let mut next = 0;
        for row in rows.iter().map(|row| *row as usize) {
            for service in stripe.resource[next..row].iter().map(service_of) {
                counts[service] += 1;
            }

            let service = service_of(&stripe.resource[row]);
            selected[service].push(counts[service]);
            next = row;
        }
        Self(selected)
    }

    fn of_service(&self, service: u32) -> &[u32] {
        self.0.get(service as usize).map_or(&[], Vec::as_slice)
    }
}

impl KeySets {
    /// Writes the pages to `parts`, and their locations to `out`.
    pub(super) fn write(spans: &SpanColumns, parts: &mut PartWriter, out: &mut ByteWriter) {
        let mut tree = KeyTree::new(spans);
        let mut nodes_by_service = vec![Vec::new(); spans.resources.services.len()];
        for (resource, node) in spans.resource.iter().zip(tree.add_spans(spans)) {
            nodes_by_service[spans.resources.service[*resource as usize] as usize].push(node);
        }

        let mut extents = Vec::new();
        let mut counts = Vec::new();
        let mut page = PageWriter::new(tree.keys.len());
        for nodes in &nodes_by_service {
            let service = tree.describe_service(nodes);
            if page.services > 0 && page.size() + page.growth(&service, &tree) > PAGE_BYTES {
                counts.push(page.services);
                extents.push(parts.compress(&page.take()));
            }
            page.add(&service, &tree);
        }
        counts.push(page.services);
        extents.push(parts.compress(&page.take()));

        super::put_extents(out, &extents);
        for count in counts {
            out.put_usize(count);
        }
    }

    pub(super) fn read(input: &mut ByteReader<'_>, parts: PartReader) -> Result<Self, Error> {
        let pages = parts.read_extents(input)?;

        let mut end = 0_u32;
        let ends = input.read_list(pages.len(), |input| {
            end = end.saturating_add(input.read_varint32()?);
            Ok(end)
        })?;
        Ok(Self { ends, pages })
    }

    /// Returns the pages that [`names`](Self::names) needs for `spans`.
    #[must_use]
    pub fn extents(&self, spans: &SpansByService) -> Vec<Extent> {
        let pages = self.page_numbers(spans).into_iter();
        pages.filter_map(|at| self.pages.get(at).copied()).collect()
    }

    /// Returns the keys that any of `spans` has.
    ///
    /// # Errors
    /// When a page is missing or damaged.
    pub fn names(
        &self,
        spans: &SpansByService,
        fetched: &FetchedRanges,
    ) -> Result<KeyNames, Error> {
        let mut names = KeyNames::default();
        for at in self.page_numbers(spans) {
            let extent = self.pages.get(at);
            let extent =
                extent.ok_or_else(|| Error::corrupt_index(PART, "a service is missing"))?;
            let page = decompress(PART, &fetched.get(&extent.range())?)?;

            let first = at.checked_sub(1).map_or(0, |before| self.ends[before]);
            let services = (first..self.ends[at]).map(|service| spans.of_service(service));
            read_page(&page, services, &mut names)?;
        }
        Ok(names)
    }

    fn page_numbers(&self, spans: &SpansByService) -> BTreeSet<usize> {
        let services = (0_u32..).zip(&spans.0).filter(|(_, it)| !it.is_empty());
        let page = |service: u32| self.ends.partition_point(|end| *end <= service);
        services.map(|(service, _)| page(service)).collect()
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&self.ends[..]) + size_of_val(&self.pages[..])
    }
}

/// Adds the keys of some spans to `names`. `services` has the spans of each of the page's services.
fn read_page<'a>(
    page: &[u8],
    services: impl Iterator<Item = &'a [u32]>,
    names: &mut KeyNames,
) -> Result<(), Error> {
    let damaged = || Error::corrupt_index(PART, "it refers to an entry that does not exist");
    let mut input = ByteReader::new(PART, page);
    let mut keys = ByteReader::new(PART, input.read_length_prefixed()?);
    let mut all_keys = Vec::new();
    while keys.remaining() > 0 {
        let scope = AttributeScope::ALL.get(usize::from(keys.read_byte()?));
        all_keys.push((*scope.ok_or_else(damaged)?, keys.read_str()?));
    }

    let mut is_key_used = vec![false; all_keys.len()];
    for spans in services {
        let mut service = ByteReader::new(PART, input.read_length_prefixed()?);
        if spans.is_empty() {
            continue;
        }

        // The count 0 marks a service that has only the union of its sets.
        let count = usize::from(service.read_byte()?);
        let sets = service.read_list(count.max(1), ByteReader::read_length_prefixed)?;
        let codes = service.read_raw(service.remaining())?;
        names.is_superset |= count == 0;

        let mut is_set_used = vec![sets.len() == 1; sets.len()];
        for span in spans.iter().filter(|_| sets.len() > 1) {
            let code = codes.get(*span as usize).ok_or_else(damaged)?;
            *is_set_used
                .get_mut(usize::from(*code))
                .ok_or_else(damaged)? = true;
        }

        for (set, _) in sets.into_iter().zip(is_set_used).filter(|it| it.1) {
            let mut set = ByteReader::new(PART, set);
            while set.remaining() > 0 {
                let key = set.read_varint32()? as usize;
                *is_key_used.get_mut(key).ok_or_else(damaged)? = true;
            }
        }
    }

    for ((scope, name), _) in all_keys.into_iter().zip(is_key_used).filter(|it| it.1) {
        names.insert(scope, name);
    }
    Ok(())
}

/// The sets of one service, as lists of indexes into [`KeyTree::keys`].
struct ServiceSets {
    sets: Vec<Vec<u32>>,
    /// The set of each span. Empty if there is only one.
    codes: Vec<u8>,
    is_union: bool,
}

/// A prefix tree of key sets. A node stands for the keys on its path, and its root for a service.
struct KeyTree<'a> {
    keys: Vec<(AttributeScope, &'a str)>,
    nodes: Vec<Node>,
}

#[derive(Clone, Copy)]
struct Node {
    parent: u32,
    key: u32,
    /// The newest child. Keys are added one at a time, so no other child is looked for.
    child: u32,
    /// The node's number among the sets of its service, once that service is described.
    set: u32,
    is_visited: bool,
}

impl Node {
    const ROOT: Self = Self {
        parent: NO_ROW,
        key: NO_ROW,
        child: NO_ROW,
        set: NO_ROW,
        is_visited: false,
    };
}

#[expect(clippy::cast_possible_truncation, reason = "rows and keys are u32")]
impl<'a> KeyTree<'a> {
    fn new(spans: &SpanColumns) -> Self {
        Self {
            keys: Vec::new(),
            nodes: vec![Node::ROOT; spans.resources.services.len()],
        }
    }

    /// Returns the node of each span.
    fn add_spans(&mut self, spans: &'a SpanColumns) -> Vec<u32> {
        let mut of_resources = spans.resources.service.clone();
        for (name, column) in spans.resources.attrs.iter() {
            let resources = rows_with_values(column);
            self.add_key(AttributeScope::Resource, name, resources, &mut of_resources);
        }

        let mut nodes = Vec::from_iter(spans.resource.iter().map(|it| of_resources[*it as usize]));
        for (name, column) in spans.attrs.iter() {
            let rows = rows_with_values(column);
            self.add_key(AttributeScope::Span, name, rows, &mut nodes);
        }
        for (scope, owners) in [
            (AttributeScope::Event, &spans.events.span),
            (AttributeScope::Link, &spans.links.span),
        ] {
            for (name, column) in scope.attr_table(spans).iter() {
                let rows = rows_with_values(column).map(|item| owners[item as usize]);
                self.add_key(scope, name, rows, &mut nodes);
            }
        }
        for (name, column) in spans.scopes.attrs.iter() {
            let mut has_key = vec![false; spans.scopes.name.len()];
            rows_with_values(column).for_each(|scope| has_key[scope as usize] = true);

            let rows = (0..).zip(&spans.scope);
            let rows = rows.filter_map(|(row, scope)| has_key[*scope as usize].then_some(row));
            self.add_key(AttributeScope::Instrumentation, name, rows, &mut nodes);
        }
        nodes
    }

    /// Moves each of `rows` from its node in `nodes` to the child that also has the key.
    fn add_key(
        &mut self,
        scope: AttributeScope,
        name: &'a str,
        rows: impl Iterator<Item = u32>,
        nodes: &mut [u32],
    ) {
        let key = self.keys.len() as u32;
        let first_new = self.nodes.len() as u32;
        self.keys.push((scope, name));

        rows.for_each(|row| {
            // Several events of a span can have the key.
            let parent = nodes[row as usize];
            if parent >= first_new {
                return;
            }

            let mut child = self.nodes[parent as usize].child;
            if child == NO_ROW || child < first_new {
                child = self.nodes.len() as u32;
                self.nodes[parent as usize].child = child;
                self.nodes.push(Node {
                    parent,
                    key,
                    ..Node::ROOT
                });
            }
            nodes[row as usize] = child;
        });
    }

    /// Returns the sets of a service whose spans have `nodes`.
    fn describe_service(&mut self, nodes: &[u32]) -> ServiceSets {
        let mut distinct = Vec::new();
        let mut codes = Vec::with_capacity(nodes.len());
        for node in nodes {
            let set = &mut self.nodes[*node as usize].set;
            if *set == NO_ROW {
                *set = distinct.len() as u32;
                distinct.push(*node);
            }
            codes.push(*set as u8);
        }

        let is_union = distinct.len() > MAX_SETS;
        let mut sets = Vec::from_iter(distinct.into_iter().map(|it| self.keys_of(it, is_union)));
        if is_union || sets.is_empty() {
            let union = BTreeSet::from_iter(sets.into_iter().flatten());
            sets = vec![Vec::from_iter(union)];
        }
        if sets.len() == 1 {
            codes.clear();
        }

        ServiceSets {
            sets,
            codes,
            is_union,
        }
    }

    /// Returns the keys on the path to `node`. `only_new` omits those of earlier such calls.
    fn keys_of(&mut self, mut node: u32, only_new: bool) -> Vec<u32> {
        let mut keys = Vec::new();
        loop {
            let current = &mut self.nodes[node as usize];
            if current.parent == NO_ROW || current.is_visited {
                keys.reverse();
                return keys;
            }

            current.is_visited = only_new;
            keys.push(current.key);
            node = current.parent;
        }
    }
}

fn rows_with_values(column: &KeyColumn) -> impl Iterator<Item = u32> {
    let by_type = AttributeType::ALL.into_iter();
    by_type.flat_map(|kind| kind.rows_with_values(column).iter().copied())
}

/// Encodes the key sets of consecutive services.
struct PageWriter {
    services: usize,
    /// The number within the page of each key of the tree, or [`NO_ROW`].
    codes: Vec<u32>,
    /// The keys of the page, and their encoding.
    keys: Vec<u32>,
    names: ByteWriter,
    body: ByteWriter,
}

#[expect(clippy::cast_possible_truncation, reason = "few sets, and u32 keys")]
impl PageWriter {
    fn new(keys: usize) -> Self {
        Self {
            services: 0,
            codes: vec![NO_ROW; keys],
            keys: Vec::new(),
            names: ByteWriter::default(),
            body: ByteWriter::default(),
        }
    }

    fn size(&self) -> usize {
        self.names.0.len() + self.body.0.len()
    }

    /// Estimates the bytes that a service would add.
    fn growth(&self, service: &ServiceSets, tree: &KeyTree<'_>) -> usize {
        let keys = service.sets.iter().flatten().map(|key| *key as usize);
        let new = BTreeSet::from_iter(keys.clone().filter(|key| self.codes[*key] == NO_ROW));
        let names: usize = new.into_iter().map(|key| tree.keys[key].1.len()).sum();
        names + keys.count() + service.codes.len()
    }

    fn add(&mut self, service: &ServiceSets, tree: &KeyTree<'_>) {
        let count = if service.is_union {
            0
        } else {
            service.sets.len()
        };
        let mut encoded = ByteWriter::default();
        encoded.put_byte(count as u8);

        for keys in &service.sets {
            let mut set = ByteWriter::default();
            for key in keys {
                set.put_varint(self.code_of(*key, tree).into());
            }
            encoded.put_length_prefixed(&set.0);
        }
        encoded.put_raw(&service.codes);

        self.body.put_length_prefixed(&encoded.0);
        self.services += 1;
    }

    fn code_of(&mut self, key: u32, tree: &KeyTree<'_>) -> u32 {
        let code = &mut self.codes[key as usize];
        if *code == NO_ROW {
            let (scope, name) = tree.keys[key as usize];
            *code = self.keys.len() as u32;
            self.keys.push(key);
            self.names.put_byte(scope as u8);
            self.names.put_length_prefixed(name.as_bytes());
        }
        *code
    }

    /// Returns the page, and starts a new one.
    fn take(&mut self) -> Vec<u8> {
        let mut page = ByteWriter::default();
        page.put_length_prefixed(&std::mem::take(&mut self.names).0);
        page.put_raw(&std::mem::take(&mut self.body).0);

        for key in self.keys.drain(..) {
            self.codes[key as usize] = NO_ROW;
        }
        self.services = 0;
        page.0
    }
}
