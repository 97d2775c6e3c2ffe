//! GraphML: XML with the elements `node` and `edge`, and `data` whose meaning `key` elements declare.

use roxmltree::{Document, Node};

use super::{Found, Traits, Wrong};

/// Reads a text.
pub(super) fn read(text: &str, found: &mut Found) -> Result<(), Wrong> {
    let document = Document::parse(text).map_err(|error| {
        let place = error.pos();
        let before = text.split_inclusive('\n').take(place.row.saturating_sub(1) as usize);
        // Where its message ends with the place, that is said already.
        let what = error.to_string();
        let what = what.split(" at ").next().unwrap_or_default().to_owned();
        Wrong::new(before.map(str::len).sum(), what)
    })?;
    let root = document.root_element();
    let named = |node: Node<'_, '_>, name| node.tag_name().name() == name;
    let graph = root.descendants().find(|node| named(*node, "graph"));
    let graph = graph.ok_or_else(|| Wrong::new(0, "missing `graph` element"))?;
    let keys: Vec<(&str, &str)> = root
        .children()
        .filter(|node| named(*node, "key"))
        .filter_map(|key| Some((key.attribute("id")?, key.attribute("attr.name")?)))
        .collect();
    // The name of a piece of data, and its text.
    let data = |of: Node<'_, '_>| {
        let data = of.children().filter(|node| named(*node, "data"));
        let one = |data: Node<'_, '_>| {
            let key = data.attribute("key")?;
            let name = keys.iter().find(|(id, _)| *id == key).map_or(key, |(_, name)| *name);
            Some((name.to_owned(), data.text().unwrap_or_default().to_owned()))
        };
        data.filter_map(one).collect::<Vec<(String, String)>>()
    };
    let attribute = |node: Node<'_, '_>, name: &str| {
        let found = node.attribute(name).map(str::to_owned);
        found.ok_or_else(|| {
            let what = format!("the {} has no {name}", node.tag_name().name());
            Wrong::new(node.range().start, what)
        })
    };
    for node in graph.descendants().filter(|node| named(*node, "node")) {
        let place = found.node(&attribute(node, "id")?);
        let data = data(node);
        let called = |wanted: &str| data.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        if let Some((_, label)) = called("label").or_else(|| called("name")) {
            found.label(place, label);
        } else if let Some(label) = node.descendants().find(|node| named(*node, "NodeLabel")) {
            // The editor yEd has a picture in place of a label.
            found.label(place, label.text().unwrap_or_default());
        }
    }
    let by_default = graph.attribute("edgedefault") == Some("directed");
    for edge in graph.descendants().filter(|node| named(*node, "edge")) {
        let ends =
            (found.node(&attribute(edge, "source")?), found.node(&attribute(edge, "target")?));
        let mut traits = Traits::default();
        data(edge).iter().for_each(|(name, value)| traits.note(name, value));
        let is_directed = edge.attribute("directed").map_or(by_default, |it| it == "true");
        found.link(ends, is_directed, traits);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_links_and_traits_are_found() {
        let text = r#"<?xml version="1.0" encoding="utf-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
  <key attr.name="label" attr.type="string" for="node" id="d1"/>
  <key attr.name="packet_loss" attr.type="double" for="edge" id="d2"/>
  <graph edgedefault="directed">
    <node id="n0"><data key="d1">K&#246;ln &amp; Bonn</data></node>
    <node id="n1"/>
    <edge source="n0" target="n1"><data key="d2">0.5</data></edge>
    <edge source="n1" target="n0" directed="false"/>
  </graph>
</graphml>"#;
        let mut found = Found::default();
        read(text, &mut found).unwrap();
        assert_eq!(found.nodes, [("n0".into(), Some("Köln & Bonn".into())), ("n1".into(), None)]);
        assert_eq!((found.links.len(), found.directed), (2, 1));
        assert_eq!(found.links[0].1.applied().unwrap().loss, 0.5);
    }

    #[test]
    fn what_is_wrong_is_said_with_its_place() {
        let wrong = |text: &str| {
            let Wrong { at, what } = read(text, &mut Found::default()).unwrap_err();
            (at, what)
        };
        assert_eq!(wrong("<a>\n</b>").0, 4);
        assert_eq!(wrong("<svg/>"), (0, "missing `graph` element".into()));
        assert_eq!(
            wrong("<graphml><graph><node/></graph></graphml>"),
            (16, "the node has no id".into())
        );
        let text = "<graph><edge source='1'/></graph>";
        assert_eq!(wrong(text), (7, "the edge has no target".into()));
    }
}
