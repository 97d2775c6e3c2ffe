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

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use petgraph::unionfind::UnionFind;

use super::attribute::{Direction, LinkAttributes};
use super::decode::line_at;
use super::error::{GraphError, ImportError, PropertyError};
use super::format::{Dialect, FileFormat};
use super::ids::Ids;
use super::interpreter::Interpreter;
use super::label::{Labels, excerpt, label};
use super::limits::{LINKS_WITH_PROPERTIES_MAX, Limit, NODES_MAX};
use super::link_traits::{self, HostBandwidth, LinkTraits, Properties, Property};
use super::notice::{Count, Gap, LinkPlace, Told as Notice, Warning};
use super::options::ImportOptions;
use super::release::Release;
use super::{Imported, Particulars, spelling};
use crate::topology::{LINKS_MAX, Link, graph, ordered};

/// The maximum number of names in a warning.
const EXAMPLES_MAX: usize = 5;
/// The value of [`RawLink::properties_index`] for a link that has none. It is out of range, so
/// looking it up gives `None`, and it sorts after every real index.
const NO_PROPERTIES: u32 = u32::MAX;

/// A graph under construction. Its nodes are referred to by index.
#[derive(Debug, Default)]
pub(super) struct Builder {
    pub(super) attributes: Interpreter,
    ids: Ids,
    labels: BTreeMap<u32, String>,
    hosts: BTreeMap<u32, HostBandwidth>,
    /// The nodes whose host has an invalid bandwidth, and whether that is the one for sending.
    invalid_hosts: BTreeSet<(u32, bool)>,
    /// Nodes that contain other nodes.
    groups: BTreeSet<u32>,
    /// The number of declared nodes. They have the lowest indices.
    declared_nodes: usize,
    /// The number of nodes that the file counts, but neither declares nor links.
    pub(super) unlinked_nodes: usize,
    links: Vec<RawLink>,
    /// Stored separately from `links` because properties are large, and most links have none.
    properties: Vec<Properties>,
    /// The ends of the links with [`Direction::Forward`].
    forward: Vec<Link>,
    /// The number of links with [`Direction::Other`].
    otherwise_directed: usize,
    /// The first reason to refuse the file that releases 0.1.x ignored.
    objection: Option<ImportError>,
    changes: Vec<Notice>,
    warnings: Vec<Warning>,
}

/// A link as read from the file, before duplicates and self-loops are removed.
#[derive(Clone, Copy, Debug)]
struct RawLink {
    ends: Link,
    /// An index into [`Builder::properties`], or [`NO_PROPERTIES`].
    properties_index: u32,
    /// Where the link is in the text.
    offset: u32,
}

impl Builder {
    pub(super) fn new(attributes: Interpreter, ignores_case: bool) -> Self {
        let mut builder = Self { attributes, ..Self::default() };
        builder.ids.ignores_case = ignores_case;
        builder
    }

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
            self.object(GraphError::DuplicateId(excerpt(id)));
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

    /// Sets the bandwidths of a node's host, and records those that are invalid.
    pub(super) fn host(&mut self, node: u32, up: Option<&str>, down: Option<&str>) {
        let [up, down] = [(up, true), (down, false)].map(|(text, is_up)| {
            let bandwidth = link_traits::parse_bandwidth(text?);
            self.invalid_hosts.extend(bandwidth.is_none().then_some((node, is_up)));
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

    /// Records a reason to refuse the file, although it can be read to the end.
    pub(super) fn object(&mut self, error: impl Into<ImportError>) {
        self.objection.get_or_insert_with(|| error.into());
    }

    /// Checks that `more` links would be within the limit.
    pub(super) fn check_room(&self, more: u64) -> Result<(), GraphError> {
        let has_room = self.links.len() as u64 + more <= LINKS_MAX;
        has_room.ok_or(GraphError::TooManyLinks)
    }

    /// Adds the link at `offset` in the text. Fails if there are too many links, or too many with
    /// properties.
    pub(super) fn link(
        &mut self,
        ends: Link,
        link: &LinkAttributes,
        offset: usize,
    ) -> Result<(), ImportError> {
        self.check_room(1)?;
        let mut properties_index = NO_PROPERTIES;
        if link.properties != Properties::default() {
            if self.properties.len() == LINKS_WITH_PROPERTIES_MAX {
                return Err(Limit::LinksWithProperties.into());
            }
            properties_index = self.properties.len() as u32;
            self.properties.push(link.properties);
        }

        match link.direction {
            Direction::Undirected => {}
            Direction::Forward => self.forward.push(ends),
            Direction::Other => self.otherwise_directed += 1,
        }
        self.links.push(RawLink { ends, properties_index, offset: offset as u32 });
        Ok(())
    }

    /// The node ids so far, by index.
    pub(super) fn ids(&self) -> impl ExactSizeIterator<Item = &str> {
        self.ids.iter()
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.ids.find(id).is_some_and(|node| self.ids.get(node) == id)
    }

    /// The links so far, in file order.
    pub(super) fn links(&self) -> impl ExactSizeIterator<Item = Link> {
        self.links.iter().map(|link| link.ends)
    }

    /// Simplifies the graph, checks that it is a usable network, and numbers its nodes. `text` is
    /// what was read from the file `name`.
    pub(super) fn finish(
        mut self,
        name: &str,
        text: &str,
        mut dialect: Dialect,
        options: &ImportOptions,
    ) -> Result<Imported, ImportError> {
        if options.is_legacy() {
            self.unlinked_nodes = 0;
        } else if let Some(objection) = self.objection.take() {
            return Err(objection);
        }
        // Otherwise, links in both directions are parallel ones.
        let has_directions = dialect.format == FileFormat::EdgeList || !self.forward.is_empty();
        self.check_direction(options.undirected || options.is_legacy())?;
        self.warnings.extend(self.attributes.warnings().chain(self.undeclared()));
        self.changes.extend(self.ids.respelled.map(|node| Notice::Case(self.name(node))));

        let components = self.components();
        let conflicts = self.simplify(has_directions && options.is_current());
        let kept = self.largest_component(&components, options.largest_piece)?;

        let mut gaps = Vec::new();
        if !options.is_legacy() {
            // What is wrong outside the largest component does not matter.
            let is_kept = |node: u32| components[node as usize] == components[kept[0] as usize];
            let text = (dialect.format != FileFormat::NodeLinkJson).then_some(text);
            self.check_spelling(kept.len(), options)?;
            self.check_properties(&conflicts, is_kept, text)?;
            gaps = self.gaps(is_kept, text);
        }

        // The node with index `order[i]` gets the number `i + 1`.
        let order = self.numbering_order(kept);
        self.reindex_links(&order);
        let links = self.link_properties();
        if self.ids.respelled.is_some() || links.iter().any(|((from, to), _)| from > to) {
            dialect.since = Release::Current;
        }
        let particulars = Particulars { file: name.into(), labels: self.labels(&order), links };
        let hosts = self.hosts(&order);

        let Self { links, changes, warnings, .. } = self;
        let mut links: Vec<Link> = links.into_iter().map(|link| ordered(link.ends)).collect();
        links.dedup();
        let graph = graph(order.len() as u32, links);
        Ok(Imported { graph, particulars, hosts, dialect, changes, warnings, gaps })
    }

    /// Refuses directed links, unless they are allowed or each has its reverse.
    fn check_direction(&mut self, is_allowed: bool) -> Result<(), GraphError> {
        let mut forward = std::mem::take(&mut self.forward);
        let links = Count(forward.len() + self.otherwise_directed);
        if is_allowed {
            self.changes.extend((links.0 > 0).then_some(Notice::Directed(links)));
            return Ok(());
        }

        forward.sort_unstable();
        let has_reverse = |(a, b): &Link| forward.binary_search(&(*b, *a)).is_ok();
        let is_mutual = self.otherwise_directed == 0 && forward.iter().all(has_reverse);
        if is_mutual { Ok(()) } else { Err(GraphError::Directed(links)) }
    }

    fn undeclared(&self) -> Option<Warning> {
        let count = self.ids.len() - self.declared_nodes;
        let ids = self.ids().skip(self.declared_nodes).take(EXAMPLES_MAX).map(excerpt).collect();
        (self.declared_nodes > 0 && count > 0).then_some(Warning::Undeclared { ids, count })
    }

    /// Without a list of nodes, a mistyped id would silently become a new node.
    fn check_spelling(&self, nodes: usize, options: &ImportOptions) -> Result<(), ImportError> {
        if self.declared_nodes > 0 || options.is_size_known {
            return Ok(());
        }
        let is_leaf = |node| self.links().filter(|(a, b)| *a == node || *b == node).count() == 1;
        match spelling::likely_mistake(&self.ids, is_leaf) {
            Some(doubt) => Err(ImportError::Spelling { doubt, nodes }),
            None => Ok(()),
        }
    }

    /// Refuses invalid and conflicting properties. `text` is `None` if links have no offsets.
    fn check_properties(
        &self,
        conflicts: &[(RawLink, Property)],
        is_kept: impl Fn(u32) -> bool,
        text: Option<&str>,
    ) -> Result<(), PropertyError> {
        let first = |(link, _): &(RawLink, Property)| link.offset;
        let invalid = self.links.iter().map(|link| (*link, self.properties_of(link).invalid()));
        let invalid = invalid.filter_map(|(link, property)| Some((link, property?)));
        if let Some((link, property)) = invalid.filter(|it| is_kept(it.0.ends.0)).min_by_key(first)
        {
            return Err(PropertyError::Invalid(property, self.place(&link, text)));
        }

        self.attributes.check()?;
        match conflicts.iter().copied().filter(|it| is_kept(it.0.ends.0)).min_by_key(first) {
            Some((link, property)) => {
                Err(PropertyError::Conflict(property, self.place(&link, text)))
            }
            None => Ok(()),
        }
    }

    /// The values that the network does not get. The arguments are as for `check_properties`.
    fn gaps(&self, is_kept: impl Fn(u32) -> bool, text: Option<&str>) -> Vec<Gap> {
        let links = || self.links.iter().filter(|link| is_kept(link.ends.0));
        let is_given = |property| links().any(|link| self.properties_of(link).has(property));
        let mut gaps = Vec::new();

        let without_latency =
            || links().filter(|it| !self.properties_of(it).has(Property::Latency));
        if is_given(Property::Latency)
            && let Some(first) = without_latency().min_by_key(|link| link.offset)
        {
            let links = Count(without_latency().count());
            gaps.push(Gap::Latency { first: self.place(first, text), links });
        }

        let bare = links().filter(|link| self.properties_of(link).lacks_bandwidth_unit());
        let bare = bare.min_by_key(|link| link.offset);
        gaps.extend(bare.map(|link| Gap::BandwidthUnit(self.place(link, text))));

        for property in Property::ALL {
            let lookalike = self.attributes.lookalike(property).filter(|_| !is_given(property));
            gaps.extend(lookalike.map(|attribute| Gap::Lookalike { property, attribute }));
        }

        let columns = self.attributes.unexplained_columns();
        gaps.extend((!columns.is_empty()).then_some(Gap::Columns(columns)));

        for is_up in [true, false] {
            let host = self.invalid_hosts.iter().find(|host| is_kept(host.0) && host.1 == is_up);
            gaps.extend(host.map(|host| Gap::HostBandwidth { node: self.name(host.0), is_up }));
        }
        gaps
    }

    fn properties_of(&self, link: &RawLink) -> Properties {
        self.properties.get(link.properties_index as usize).copied().unwrap_or_default()
    }

    fn place(&self, link: &RawLink, text: Option<&str>) -> LinkPlace {
        let ends = [link.ends.0, link.ends.1].map(|node| self.name(node));
        LinkPlace { ends, line: text.map(|text| line_at(text.as_bytes(), link.offset as usize)) }
    }

    fn name(&self, node: u32) -> String {
        self.labels.get(&node).cloned().unwrap_or_else(|| label(self.ids.get(node)))
    }

    /// For each node, the index of the node that represents its connected component.
    fn components(&self) -> Vec<u32> {
        let mut components = UnionFind::new(self.ids.len());
        for (a, b) in self.links() {
            components.union(a, b);
        }
        components.into_labeling()
    }

    /// Drops self-loops and merges duplicates. Returns the duplicates that have another value for a
    /// property. The first value stays. With `has_directions`, a link whose reverse has other values
    /// stays beside that.
    fn simplify(&mut self, has_directions: bool) -> Vec<(RawLink, Property)> {
        let if_any = |number: usize| (number > 0).then_some(Count(number));
        let before = self.links.len();
        self.links.retain(|link| link.ends.0 != link.ends.1);
        self.changes.extend(if_any(before - self.links.len()).map(Notice::Loops));

        let before = self.links.len();
        let mut conflicts = Vec::new();
        for is_directed in [true, false].into_iter().skip(usize::from(!has_directions)) {
            let key = |link: &RawLink| if is_directed { link.ends } else { ordered(link.ends) };
            // The property index puts duplicates in file order, except that those without
            // properties come last. So if `later` has properties, `first` has some too.
            self.links.sort_unstable_by_key(|link| (key(link), link.properties_index));
            self.links.dedup_by(|later, first| {
                let indices = [&first, &later].map(|link| link.properties_index as usize);
                let is_duplicate = key(later) == key(first);
                let both = self.properties.get_disjoint_mut(indices).ok().filter(|_| is_duplicate);
                let Some([kept, other]) = both else { return is_duplicate };

                let conflict = kept.fill(other);
                if has_directions && !is_directed {
                    return other.fill(kept).is_none();
                }
                conflicts.extend(conflict.map(|property| (*later, property)));
                true
            });
        }

        self.changes.extend(if_any(before - self.links.len()).map(Notice::Parallel));
        conflicts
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

        let unlinked = self.unlinked_nodes.min(NODES_MAX);
        let nodes = components.len() - dropped_groups + unlinked;
        // Unlike `max_by_key`, this picks the first of several equally large components.
        let largest = (0u32..).zip(&sizes).min_by_key(|(_, size)| Reverse(**size));
        let Some((largest, &largest_size)) = largest.filter(|(_, size)| **size > 0) else {
            return Err(GraphError::Empty);
        };

        if largest_size < nodes {
            sizes.retain(|size| *size > 0);
            sizes.extend(iter::repeat_n(1, unlinked));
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
            link.ends = ends;
            true
        });
    }

    /// The valid link properties, by node numbers. Must follow
    /// [`Self::reindex_links`], after which an end's number is its index plus 1.
    fn link_properties(&mut self) -> Vec<((u32, u32), LinkTraits)> {
        let mut links = Vec::new();
        for same in self.links.chunk_by(|a, b| ordered(a.ends) == ordered(b.ends)) {
            for link in same {
                let properties = self.properties_of(link).applied();
                let (a, b) = if same.len() == 1 { ordered(link.ends) } else { link.ends };
                if same.len() > 1 || properties != LinkTraits::default() {
                    links.push(((a + 1, b + 1), properties));
                }
            }
        }

        links.sort_unstable_by_key(|link| link.0);
        let count = Count(links.iter().filter(|((a, b), _)| a < b).count());
        self.changes.extend((count.0 > 0).then_some(Notice::Traits(count)));
        links
    }

    /// The host bandwidths by node number. `order` is from [`Self::numbering_order`].
    fn hosts(&mut self, order: &[u32]) -> Vec<(u32, HostBandwidth)> {
        let host_of = |(number, node)| Some((number, *self.hosts.get(node)?));
        let hosts: Vec<_> = (1..).zip(order).filter_map(host_of).collect();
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
