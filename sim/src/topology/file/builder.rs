//! Collects the nodes and links that a format's reader finds, and builds a network from them.
//!
//! A reader adds nodes and links to a [`Builder`] as it meets them. In formats that list their
//! nodes, it first *declares* each one. Any other node is added when its id first appears.
//! [`Builder::finish`] then checks for directed links, drops self-loops, merges duplicate links,
//! selects the largest connected component and numbers its nodes.
//!
//! | A node's | is |
//! |---|---|
//! | *id* | the text that identifies it in the file |
//! | *index* | its position in order of first appearance, from 0 |
//! | *number* | its identity in the finished network, from 1 |
//! | *label* | the name shown to the user, by default its id |
//!
//! An *attribute* is any named value in the file. A *property* is a link attribute that the network
//! applies: latency, jitter, packet loss or bandwidth.
//!
//! The result comes with two lists for the user. *Changes* ([`Notice`]) say what the import did,
//! such as merging duplicates. *Warnings* point out what may be a mistake or was ignored.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use petgraph::unionfind::UnionFind;

use super::attribute::{Direction, LinkAttributes, Meaning, is_missing};
use super::error::{ImportError, Unread as GraphError};
use super::ids::Ids;
use super::label::{Labels, excerpt, label};
use super::limits::{LINKS_WITH_PROPERTIES_MAX, Limit};
use super::link_traits::{self, HostBandwidth, LinkTraits, Properties};
use super::notice::{Count, Told as Notice, Warning};
use super::options::ImportOptions;
use super::spelling;
use crate::topology::{Graph, LINKS_MAX, Link, graph, ordered};

/// The maximum number of names in a warning.
const EXAMPLES_MAX: usize = 5;
/// The maximum number of ignored link attributes that are named.
const IGNORED_MAX: usize = 32;
/// The value of [`RawLink::properties_index`] for a link that has none. It is out of range, so
/// looking it up gives `None`, and it sorts after every real index.
const NO_PROPERTIES: u32 = u32::MAX;

/// A graph under construction. Its nodes are referred to by index.
#[derive(Debug, Default)]
pub(super) struct Builder {
    ids: Ids,
    labels: BTreeMap<u32, String>,
    hosts: BTreeMap<u32, HostBandwidth>,
    invalid_host_bandwidths: usize,
    /// Nodes that contain other nodes.
    groups: BTreeSet<u32>,
    /// The number of declared nodes. They have the lowest indices.
    declared_nodes: usize,
    /// The first node that was declared more than once.
    first_redeclared: Option<u32>,
    links: Vec<RawLink>,
    /// Stored separately from `links` because properties are large, and most links have none.
    properties: Vec<Properties>,
    /// The number of links with [`Direction::Declared`]: the format's syntax makes them directed.
    directed_by_syntax: usize,
    /// The number of links with [`Direction::Marked`]: an attribute or comment calls them directed.
    directed_by_mark: usize,
    /// Descriptions of ignored attributes that resemble link properties, for a warning.
    unapplied: BTreeSet<String>,
    /// The names of the other link attributes that have no effect.
    ignored: BTreeSet<String>,
    changes: Vec<Notice>,
    warnings: Vec<Warning>,
}

/// A link as read from the file, before duplicates and self-loops are removed.
#[derive(Clone, Copy, Debug)]
struct RawLink {
    ends: Link,
    /// An index into [`Builder::properties`], or [`NO_PROPERTIES`].
    properties_index: u32,
}

/// A finished network.
pub(super) struct Built {
    pub(super) graph: Graph,
    pub(super) labels: Labels,
    /// The links that have properties, by the numbers of their ends.
    pub(super) links: Vec<((u32, u32), LinkTraits)>,
    /// The hosts that have a bandwidth, by node number.
    pub(super) hosts: Vec<(u32, HostBandwidth)>,
    pub(super) changes: Vec<Notice>,
    pub(super) warnings: Vec<Warning>,
}

impl Builder {
    /// Returns the index of a node, and adds it if it is new.
    pub(super) fn node(&mut self, id: &str) -> Result<u32, Limit> {
        self.ids.insert(id)
    }

    /// Like [`node`](Self::node), for formats that list their nodes. Must precede all links.
    pub(super) fn declare(&mut self, id: &str) -> Result<u32, Limit> {
        let index = self.node(id)?;
        // Only declared nodes exist so far, so an unchanged count means that the id is not new.
        let was_known = self.ids.len() == self.declared_nodes;
        if was_known {
            self.first_redeclared.get_or_insert(index);
        }
        self.declared_nodes = self.ids.len();
        Ok(index)
    }

    /// Sets a node's label, unless `text` is blank.
    pub(super) fn label(&mut self, node: u32, text: &str) {
        let label = label(text);
        if !label.is_empty() {
            self.labels.insert(node, label);
        }
    }

    /// Sets the bandwidths of a node's host, and counts those that are invalid.
    pub(super) fn host(&mut self, node: u32, up: Option<&str>, down: Option<&str>) {
        let [up, down] = [up, down].map(|text| {
            let bandwidth = link_traits::parse_bandwidth(text?);
            self.invalid_host_bandwidths += usize::from(bandwidth.is_none());
            bandwidth
        });
        if up.or(down).is_some() {
            self.hosts.entry(node).or_insert(HostBandwidth { up, down });
        }
    }

    /// Marks a node as a container of others. It is left out unless it has a link.
    pub(super) fn group(&mut self, node: u32) {
        self.groups.insert(node);
    }

    /// Applies an attribute to `link`, or records that it cannot be applied.
    pub(super) fn attribute(&mut self, link: &mut LinkAttributes, meaning: &Meaning, value: &str) {
        let value = value.trim();
        link.set(meaning, value);

        if matches!(meaning, Meaning::Property(it, unit) if it.is_bare_time(value, unit)) {
            self.warn(Warning::BareTimes);
        }
        if matches!(meaning, Meaning::Property(it, unit) if it.is_ambiguous_time(value, unit)) {
            self.warn(Warning::AmbiguousUnit);
        }

        if let Meaning::Related(name) = meaning
            && !is_missing(value)
        {
            self.unapplied(|| format!("`{}`", excerpt(name)));
        }
        if let Meaning::Other(name) = meaning
            && self.ignored.len() < IGNORED_MAX
            && !self.ignored.contains(name)
        {
            self.ignored.insert(name.clone());
        }
    }

    /// Lists the link attributes that were ignored without a warning, if there are any.
    pub(super) fn ignored(&self) -> Option<String> {
        let names: Vec<_> =
            self.ignored.iter().map(|name| format!("`{}`", excerpt(name))).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Records an attribute of something other than a link, if its name looks like a link property.
    /// Properties are applied only on links, so the user gets a warning. `owner` is the word for
    /// what has the attribute, such as `node` or `graph`.
    pub(super) fn foreign_attribute(&mut self, owner: &str, name: &str) {
        if Meaning::of(name).is_property_like() {
            self.unapplied(|| format!("`{}` of a {owner}", excerpt(name)));
        }
    }

    /// Records for a warning that a value looks like a link property but is not applied.
    pub(super) fn unapplied(&mut self, description: impl FnOnce() -> String) {
        if self.unapplied.len() < EXAMPLES_MAX {
            self.unapplied.insert(description());
        }
    }

    /// Adds a warning, unless it is already there.
    pub(super) fn warn(&mut self, warning: Warning) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Checks that `more` links would be within the limit.
    pub(super) fn check_room(&self, more: u64) -> Result<(), GraphError> {
        if self.links.len() as u64 + more > LINKS_MAX {
            Err(GraphError::TooManyLinks)
        } else {
            Ok(())
        }
    }

    /// Adds a link. Fails if there are too many links, or too many with properties.
    pub(super) fn link(&mut self, ends: Link, link: &LinkAttributes) -> Result<(), ImportError> {
        self.check_room(1)?;
        let mut properties_index = NO_PROPERTIES;
        if link.properties != Properties::default() {
            if self.properties.len() == LINKS_WITH_PROPERTIES_MAX {
                return Err(Limit::LinksWithProperties.into());
            }
            properties_index = self.properties.len() as u32;
            self.properties.push(link.properties);
        }
        self.directed_by_syntax += usize::from(link.direction == Direction::Declared);
        self.directed_by_mark += usize::from(link.direction == Direction::Marked);
        self.links.push(RawLink { ends, properties_index });
        Ok(())
    }

    /// The node ids so far, by index.
    pub(super) fn ids(&self) -> impl ExactSizeIterator<Item = &str> {
        self.ids.iter()
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.ids.find(id).is_some()
    }

    /// The links so far, in file order.
    pub(super) fn links(&self) -> impl ExactSizeIterator<Item = Link> {
        self.links.iter().map(|link| link.ends)
    }

    /// Simplifies the graph, checks that it is a usable network, and numbers its nodes.
    pub(super) fn finish(mut self, options: &ImportOptions) -> Result<Built, GraphError> {
        self.check_direction(options.undirected)?;
        self.warn_of_ids_and_attributes();

        let components = self.components();
        self.simplify();
        let kept = self.largest_component(&components, options.largest_piece)?;
        // Without a list of nodes, a mistyped id silently becomes a new node.
        if self.declared_nodes == 0 {
            self.warnings.extend(spelling::likely_mistake(&self.ids));
        }

        // The node with index `order[i]` gets the number `i + 1`.
        let order = self.numbering_order(kept);
        self.reindex_links(&order);
        let links = self.link_properties();
        let labels = self.labels(&order);
        let hosts = self.hosts(&order);

        let graph = graph(order.len() as u32, self.links.into_iter().map(|it| it.ends).collect());
        Ok(Built { graph, labels, links, hosts, changes: self.changes, warnings: self.warnings })
    }

    /// Reports directed links as a change if they are allowed. Otherwise they are an error, or just
    /// a warning if all are [`Direction::Marked`], which is often only a program's default.
    fn check_direction(&mut self, is_allowed: bool) -> Result<(), GraphError> {
        match Count(self.directed_by_syntax + self.directed_by_mark) {
            Count(0) => {}
            links if is_allowed => self.changes.push(Notice::Directed(links)),
            links if self.directed_by_syntax == 0 => self.warn(Warning::Direction(links)),
            links => return Err(GraphError::Directed(links)),
        }
        Ok(())
    }

    /// Warns of duplicate ids, undeclared nodes and attributes that were not applied.
    fn warn_of_ids_and_attributes(&mut self) {
        if let Some(index) = self.first_redeclared {
            self.warn(Warning::DuplicateId(excerpt(self.ids.get(index))));
        }
        let count = self.ids.len() - self.declared_nodes;
        if self.declared_nodes > 0 && count > 0 {
            let ids =
                self.ids().skip(self.declared_nodes).take(EXAMPLES_MAX).map(excerpt).collect();
            self.warn(Warning::Undeclared { ids, count });
        }
        if !self.unapplied.is_empty() {
            self.warn(Warning::Unapplied(self.unapplied.iter().cloned().collect()));
        }
    }

    /// For each node, the index of the node that represents its connected component.
    fn components(&self) -> Vec<u32> {
        let mut components = UnionFind::new(self.ids.len());
        for (a, b) in self.links() {
            components.union(a, b);
        }
        components.into_labeling()
    }

    /// Drops self-loops and merges duplicates. For each property, the first value wins.
    fn simplify(&mut self) {
        let if_any = |number: usize| (number > 0).then_some(Count(number));
        let before = self.links.len();
        self.links.retain(|link| link.ends.0 != link.ends.1);
        self.changes.extend(if_any(before - self.links.len()).map(Notice::Loops));

        let before = self.links.len();
        let mut conflicts = 0;
        // Sorting by the property index puts the duplicates of a link in file order, except that
        // those without properties come last. So if `later` has properties, `first` has some too.
        self.links.sort_unstable_by_key(|link| (ordered(link.ends), link.properties_index));
        self.links.dedup_by(|later, first| {
            let is_duplicate = ordered(later.ends) == ordered(first.ends);
            if is_duplicate
                && let Some(&other) = self.properties.get(later.properties_index as usize)
            {
                let has_conflict = self.properties[first.properties_index as usize].fill(&other);
                conflicts += usize::from(has_conflict);
            }
            is_duplicate
        });

        self.changes.extend(if_any(before - self.links.len()).map(Notice::Parallel));
        self.warnings.extend(if_any(conflicts).map(Warning::ConflictingDuplicates));
    }

    /// Returns the indices of the nodes in the largest component. Fails if there are other
    /// components, unless `may_drop_others` is set.
    fn largest_component(
        &mut self,
        components: &[u32],
        may_drop_others: bool,
    ) -> Result<Vec<u32>, GraphError> {
        // The size of each component, stored at the index of its representative.
        let mut sizes = vec![0usize; components.len()];
        components.iter().for_each(|component| sizes[*component as usize] += 1);

        // Drop the groups that have no links, each of which is a component of size 1.
        let mut dropped_groups = 0;
        for group in self.groups.iter().map(|group| *group as usize) {
            if sizes[group] == 1 {
                sizes[group] = 0;
                dropped_groups += 1;
            }
        }
        self.warnings.extend((dropped_groups > 0).then_some(Warning::Groups(dropped_groups)));

        let nodes = components.len() - dropped_groups;
        // Unlike `max_by_key`, this picks the first of several equally large components.
        let largest = (0u32..).zip(&sizes).min_by_key(|(_, size)| Reverse(**size));
        let Some((largest, &largest_size)) = largest.filter(|_| nodes > 0) else {
            return Err(GraphError::Empty);
        };

        if largest_size < nodes {
            sizes.retain(|size| *size > 0);
            sizes.sort_unstable_by_key(|size| Reverse(*size));
            if !may_drop_others {
                return Err(GraphError::Pieces(sizes));
            }
            self.changes.push(Notice::Piece { pieces: sizes.len(), taken: largest_size, nodes });
        }

        let members = (0u32..).zip(components).filter(|(_, component)| **component == largest);
        Ok(members.map(|(index, _)| index).collect())
    }

    /// Sorts nodes by id if all ids are integers. Otherwise they stay in file order.
    fn numbering_order(&self, mut nodes: Vec<u32>) -> Vec<u32> {
        if let Some(values) = self.ids().map(|id| id.parse().ok()).collect::<Option<Vec<u64>>>() {
            nodes.sort_by_key(|node| values[*node as usize]);
        }
        nodes
    }

    /// Replaces the ends of each link with their positions in `order`, and drops the links of nodes
    /// that are not in it. Ids, labels and hosts keep their original indices.
    fn reindex_links(&mut self, order: &[u32]) {
        let mut positions: Vec<Option<u32>> = vec![None; self.ids.len()];
        for (position, index) in (0..).zip(order) {
            positions[*index as usize] = Some(position);
        }
        self.links.retain_mut(|link| {
            let (a, b) = link.ends;
            let Some(ends) = positions[a as usize].zip(positions[b as usize]) else { return false };
            link.ends = ordered(ends);
            true
        });
    }

    /// The valid link properties, by node numbers. Reports those that are invalid. Must follow
    /// [`Self::reindex_links`], after which an end's number is its index plus 1.
    fn link_properties(&mut self) -> Vec<((u32, u32), LinkTraits)> {
        let given = self.links.iter().filter_map(|RawLink { ends: (a, b), properties_index }| {
            Some(((a + 1, b + 1), self.properties.get(*properties_index as usize)?))
        });
        self.changes.extend(link_traits::not_applied(given.clone().map(|link| link.1)));
        let mut links: Vec<_> =
            given.filter_map(|(ends, it)| Some((ends, it.applied()?))).collect();
        links.sort_unstable_by_key(|link| link.0);
        self.changes.extend((!links.is_empty()).then_some(Notice::Traits(Count(links.len()))));
        links
    }

    /// The host bandwidths by node number. `order` is from [`Self::numbering_order`].
    fn hosts(&mut self, order: &[u32]) -> Vec<(u32, HostBandwidth)> {
        let host_of = |(number, node)| Some((number, *self.hosts.get(node)?));
        let hosts: Vec<_> = (1..).zip(order).filter_map(host_of).collect();
        let invalid = self.invalid_host_bandwidths;
        self.warnings.extend((invalid > 0).then_some(Warning::InvalidHostBandwidths(invalid)));
        self.warnings.extend((!hosts.is_empty()).then_some(Warning::HostBandwidths(hosts.len())));
        hosts
    }

    /// The labels of the nodes in `order`, or none if they would only repeat the node numbers.
    fn labels(&mut self, order: &[u32]) -> Labels {
        let label_of =
            |node: &u32| self.labels.remove(node).unwrap_or_else(|| label(self.ids.get(*node)));
        let labels: Vec<String> = order.iter().map(label_of).collect();
        let repeats_numbers =
            (1u32..).zip(&labels).all(|(number, label)| *label == number.to_string());
        Labels(if repeats_numbers { Vec::new() } else { labels })
    }
}
