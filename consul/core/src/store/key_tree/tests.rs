//! The tree against a `BTreeMap`.

use std::collections::BTreeMap;

use super::*;
use crate::store::history::Draw;

fn key(draw: &mut Draw) -> Bytes {
    draw.below(4_000).to_string().into()
}

fn compare(tree: &KeyTree<u64>, model: &BTreeMap<Bytes, u64>, key: &Bytes) {
    assert_eq!((tree.len(), tree.get(key)), (model.len(), model.get(key)));
    assert_eq!(tree.bytes(), model.keys().map(|key| key_weight(key, b"")).sum::<u64>());
    for prefix in (0..=key.len()).map(|length| key.slice(..length)) {
        let under = model.iter().filter(|(key, _)| key.starts_with(&prefix));
        assert_eq!(tree.max_index(&prefix), under.map(|(_, it)| *it).fold(0, u64::max));
        assert!(tree.starting_at(&prefix).eq(model.range(prefix.clone()..)));
    }
}

#[test]
fn it_follows_a_map_while_it_grows_and_shrinks_and_leaves_its_clones_alone() {
    let (mut tree, mut model, mut draw) = (KeyTree::default(), BTreeMap::new(), Draw(1));
    for round in 0..300 {
        let before = (tree.clone(), model.clone());
        for _ in 0..300 {
            let (key, index) = (key(&mut draw), draw.below(1 << 20));
            if round % 150 < 30 && index % 4 > 0 {
                tree.insert(&key, index);
                model.insert(key, index);
            } else {
                assert_eq!(tree.remove(&key), model.remove(&key));
            }
        }
        compare(&tree, &model, &key(&mut draw));
        compare(&before.0, &before.1, &key(&mut draw));
        if round % 50 == 20 {
            tree = model.clone().into_iter().collect();
        }
    }
}

#[test]
fn unsorted_and_repeated_rows_load_like_inserts() {
    let mut draw = Draw(2);
    let mut rows: Vec<_> = (0..2_000).map(|index| (key(&mut draw), index)).collect();
    rows[..700].sort();
    rows[700..1_400].sort();
    compare(&rows.iter().cloned().collect(), &rows.into_iter().collect(), &key(&mut draw));
}
