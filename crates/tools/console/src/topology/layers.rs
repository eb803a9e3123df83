//! Arranges a directed graph in columns, from left to right. The result depends only on the graph's structure.

use std::collections::BTreeSet;

/// The vertical space of a vertex, and of an edge that passes through a column.
pub(super) const ROW: usize = 100;
const EDGE_HEIGHT: usize = 20;

/// A column, and the vertical center within it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Point {
    pub(super) column: usize,
    pub(super) y: usize,
}

/// One connected component.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// Each vertex with its index.
    pub(super) vertices: Vec<(usize, Point)>,
    /// Each edge's index and its points, one per column. An edge that closes a cycle has only its two ends.
    pub(super) routes: Vec<(usize, Vec<Point>)>,
    pub(super) columns: usize,
    pub(super) height: usize,
}

/// Lays out each connected component of a graph with `count` vertices.
pub(super) fn arrange(count: usize, edges: &[(usize, usize)]) -> Vec<Layout> {
    let columns = columns(count, edges);
    let mut component = Vec::from_iter(0..count);
    for &(from, to) in edges {
        let (old, new) = (component[to], component[from]);
        component
            .iter_mut()
            .filter(|id| **id == old)
            .for_each(|id| *id = new);
    }
    let members = |id: usize| Vec::from_iter((0..count).filter(|vertex| component[*vertex] == id));
    BTreeSet::from_iter(&component)
        .into_iter()
        .map(|id| place(&members(*id), &columns, edges))
        .collect()
}

/// Assigns columns in topological order. A cycle is broken at the vertex with the fewest unplaced predecessors.
fn columns(count: usize, edges: &[(usize, usize)]) -> Vec<usize> {
    let mut sources = vec![Vec::<usize>::new(); count];
    for &(from, to) in edges.iter().filter(|(from, to)| from != to) {
        sources[to].push(from);
    }
    let mut placed: Vec<Option<usize>> = vec![None; count];
    loop {
        let next = (0..count)
            .filter(|vertex| placed[*vertex].is_none())
            .min_by_key(|vertex| {
                let waiting = sources[*vertex]
                    .iter()
                    .filter(|from| placed[**from].is_none())
                    .count();
                let is_sink = edges.iter().all(|(from, _)| from != vertex);
                (
                    waiting > 0 && is_sink,
                    waiting,
                    waiting == sources[*vertex].len(),
                )
            });
        let Some(vertex) = next else { break };
        let last = sources[vertex]
            .iter()
            .filter_map(|from| placed[*from])
            .max();
        placed[vertex] = Some(last.map_or(0, |column| column + 1));
    }
    let mut columns: Vec<usize> = placed.into_iter().flatten().collect();
    // Moves each source next to its nearest target.
    for vertex in (0..count).filter(|vertex| sources[*vertex].is_empty()) {
        let nearest = edges
            .iter()
            .filter(|(from, _)| *from == vertex)
            .map(|(_, to)| columns[*to])
            .min();
        columns[vertex] = nearest.unwrap_or(0).saturating_sub(1);
    }
    columns
}

/// A vertex, or the place where a long edge crosses a column.
struct Slot {
    point: Point,
    height: usize,
    predecessors: Vec<usize>,
}

fn place(members: &[usize], columns: &[usize], edges: &[(usize, usize)]) -> Layout {
    let slot = |column, height| Slot {
        point: Point { column, y: 0 },
        height,
        predecessors: Vec::new(),
    };
    let mut slots: Vec<Slot> = members
        .iter()
        .map(|vertex| slot(columns[*vertex], ROW))
        .collect();
    let mut paths = Vec::new();
    for (index, &(from, to)) in edges.iter().enumerate() {
        let (Ok(first), Ok(last)) = (members.binary_search(&from), members.binary_search(&to))
        else {
            continue;
        };
        let mut path = vec![first];
        for column in columns[from] + 1..columns[to] {
            path.push(slots.len());
            slots.push(slot(column, EDGE_HEIGHT));
        }
        path.push(last);
        if columns[from] < columns[to] {
            path.windows(2)
                .for_each(|pair| slots[pair[1]].predecessors.push(pair[0]));
        }
        paths.push((index, path));
    }
    let count = slots
        .iter()
        .map(|slot| slot.point.column + 1)
        .max()
        .unwrap_or(0);
    let height = (0..count)
        .map(|column| stack(&mut slots, column))
        .max()
        .unwrap_or(0);
    let points =
        |path: Vec<usize>| Vec::from_iter(path.into_iter().map(|index| slots[index].point));
    Layout {
        vertices: members
            .iter()
            .zip(&slots)
            .map(|(vertex, slot)| (*vertex, slot.point))
            .collect(),
        routes: paths
            .into_iter()
            .map(|(index, path)| (index, points(path)))
            .collect(),
        columns: count,
        height,
    }
}

/// Places each slot of a column level with its highest predecessor, or below it if that space is taken. Returns the height.
fn stack(slots: &mut [Slot], column: usize) -> usize {
    let mut order = Vec::new();
    for (index, slot) in slots
        .iter()
        .enumerate()
        .filter(|(_, slot)| slot.point.column == column)
    {
        let preferred = slot
            .predecessors
            .iter()
            .map(|from| slots[*from].point.y)
            .min();
        order.push((preferred.is_none(), preferred.unwrap_or(0), index));
    }
    order.sort_unstable();
    let mut bottom = 0;
    for (_, preferred, index) in order {
        let slot = &mut slots[index];
        slot.point.y = preferred.max(bottom + slot.height / 2);
        bottom = slot.point.y + slot.height / 2;
    }
    bottom
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_graph_of_four_vertices_is_placed_without_overlap() {
        for bits in 0..=u16::MAX {
            let edges = Vec::from_iter(
                (0..16_usize)
                    .filter(|bit| (bits >> bit) & 1 == 1)
                    .map(|bit| (bit / 4, bit % 4)),
            );
            let is_acyclic = edges.iter().all(|(from, to)| from > to);
            let (mut vertices, mut routes) = (0, 0);
            for layout in arrange(4, &edges) {
                for (index, (_, a)) in layout.vertices.iter().enumerate() {
                    let is_clear =
                        |(_, b): &(usize, Point)| a.column != b.column || a.y.abs_diff(b.y) >= ROW;
                    assert!(layout.vertices[..index].iter().all(is_clear), "{edges:?}");
                }
                let mut steps = layout.routes.iter().flat_map(|(_, route)| route.windows(2));
                assert!(
                    !is_acyclic || steps.all(|pair| pair[0].column + 1 == pair[1].column),
                    "{edges:?}"
                );
                vertices += layout.vertices.len();
                routes += layout.routes.len();
            }
            assert_eq!((vertices, routes), (4, edges.len()));
        }
    }
}
