//! The stored form of the index: its leaves in order. The inner nodes are rebuilt from their
//! separators.

use std::sync::Arc;

use super::bulk::{self, Tier};
use super::leaf::Leaf;
use super::{Index, Node};
use crate::codec::{DecodeError, Reader, put_string};

/// Encodes the leaves in parts of about `bytes`.
pub(in crate::mvcc) fn encode(index: &Index, bytes: usize) -> impl Iterator<Item = Vec<u8>> {
    let mut stack: Vec<(&[u8], &Node)> = vec![(&[], &index.root)];
    std::iter::from_fn(move || {
        let mut out = Vec::new();
        while out.len() < bytes
            && let Some((separator, node)) = stack.pop()
        {
            match node {
                Node::Leaf(leaf) => {
                    put_string(&mut out, separator);
                    leaf.encode(&mut out);
                }
                Node::Inner(inner) => {
                    let later = inner.separators().iter().zip(&inner.children[1..]);
                    stack.extend(later.rev().map(|(separator, child)| (&**separator, &child.node)));
                    stack.push((separator, &inner.children[0].node));
                }
            }
        }
        (!out.is_empty()).then_some(out)
    })
}

/// The leaves that have been decoded so far.
#[derive(Default)]
pub(in crate::mvcc) struct Leaves(Tier);

impl Leaves {
    /// Adds one part of [`encode`].
    pub(in crate::mvcc) fn decode(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        while reader.remaining() > 0 {
            self.0.push((reader.slice()?.into(), Node::Leaf(Arc::new(Leaf::decode(reader)?))));
        }
        Ok(())
    }

    pub(in crate::mvcc) fn into_index(self) -> Index {
        bulk::above(self.0)
    }
}
