//! Damaged bytes give an error that says where, or the same spans; never a panic.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bytes::Bytes;
use proptest::prelude::*;
use takt_block::{
    AttributeScope, BlockMeta, EncodedBlock, Error, FetchedRanges, NativeBlock, RowSelector,
};
use takt_trace::Projection;

use crate::spans;
use crate::spans::{
    flat, footer, opened, read, read_stripes, shop, shop_stripes, stripe, write_striped,
};

static BLOCK: LazyLock<EncodedBlock> = LazyLock::new(|| stripe(&shop(20)));

/// Everything a reader can ask.
fn everything(block: &EncodedBlock, footer: &Bytes) -> Result<usize, Error> {
    let opened = NativeBlock::parse(block.meta.clone(), &block.index, footer)?;
    let whole = FetchedRanges::from_whole_file(block.data.clone());
    let mut spans = 0;
    for group in 0..opened.group_count() {
        spans += opened
            .decode(group, &Projection::All, &RowSelector::All, &whole)?
            .len();
    }
    for scope in AttributeScope::ALL {
        for key in opened.keys(scope) {
            opened.distinct_values(scope, &key.name)?;
        }
    }
    Ok(spans)
}

fn flipped(bytes: &Bytes, at: prop::sample::Index, bit: u8) -> Bytes {
    let mut bytes = bytes.to_vec();
    let at = at.index(bytes.len());
    bytes[at] ^= 1 << bit;
    bytes.into()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn a_flipped_bit_in_the_index_is_noticed(at: prop::sample::Index, bit in 0..8_u8) {
        let mut block = BLOCK.clone();
        block.index = flipped(&block.index, at, bit);
        prop_assert!(everything(&block, &footer(&BLOCK)).is_err());
    }

    #[test]
    fn a_flipped_bit_in_the_footer_is_noticed(at: prop::sample::Index, bit in 0..8_u8) {
        prop_assert!(everything(&BLOCK, &flipped(&footer(&BLOCK), at, bit)).is_err());
    }

    #[test]
    fn a_flipped_bit_in_the_pages_is_noticed_or_in_nothing_we_read(at: prop::sample::Index, bit in 0..8_u8) {
        let mut block = BLOCK.clone();
        block.data = flipped(&block.data, at, bit);
        // The columns for foreign readers are not ours to read.
        if everything(&block, &footer(&BLOCK)).is_ok() {
            let same = flat(&read(&opened(&BLOCK), &block, &Projection::All));
            prop_assert_eq!(same, flat(&read(&opened(&BLOCK), &BLOCK, &Projection::All)));
        }
    }

    #[test]
    fn truncated_files_are_noticed(at: prop::sample::Index) {
        let mut block = BLOCK.clone();
        block.index = block.index.slice(..at.index(block.index.len()));
        prop_assert!(everything(&block, &footer(&BLOCK)).is_err());
        let whole = footer(&BLOCK);
        prop_assert!(everything(&BLOCK, &whole.slice(..at.index(whole.len()))).is_err());
    }

    #[test]
    fn any_bytes_are_no_index_and_no_meta(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let mut block = BLOCK.clone();
        block.index = bytes.clone().into();
        prop_assert!(everything(&block, &footer(&BLOCK)).is_err());
        prop_assert!(BlockMeta::from_json(&bytes).is_err());
    }
}

/// The block with a changed footer whose checksum is right, as only a forger would write it.
fn forged(at: usize, bits: u8) -> EncodedBlock {
    const TAIL_CRC: usize = 8 + 4 + 16 + 8 + 8;
    let mut block = BLOCK.clone();
    let mut data = block.data.to_vec();
    let tail = usize::try_from(block.meta.parquet_metadata_range().start).unwrap();
    data[tail + at] ^= bits;
    let mut index = block.index.to_vec();
    index[TAIL_CRC..TAIL_CRC + 4].copy_from_slice(&crc32fast::hash(&data[tail..]).to_le_bytes());
    let sections = u32::from_le_bytes(index[48..52].try_into().unwrap()) as usize;
    let head = 52 + 24 * sections;
    let crc = crc32fast::hash(&index[..head]);
    index[head..head + 4].copy_from_slice(&crc.to_le_bytes());
    (block.data, block.index) = (data.into(), index.into());
    block
}

#[test]
fn a_forged_footer_is_an_error_or_the_same_spans() {
    let same = flat(&read(&opened(&BLOCK), &BLOCK, &Projection::All));
    let mut refusals = BTreeSet::new();
    for at in 0..footer(&BLOCK).len() {
        // The lowest bit of a Thrift number is its sign, the highest says whether it goes on.
        let block = forged(at, if at % 4 == 0 { 0x80 } else { 0x01 });
        match everything(&block, &footer(&block)) {
            Ok(_) => {
                let back = flat(&read(&opened(&block), &block, &Projection::All));
                assert_eq!(back, same, "byte {at}");
            }
            Err(error) => {
                refusals.insert(error.to_string());
            }
        }
    }
    let negative = "the Parquet footer is damaged: a Parquet offset or size is negative";
    assert!(refusals.contains(negative), "{refusals:#?}");
}

#[test]
fn a_damaged_page_is_named() {
    let mut block = BLOCK.clone();
    let opened = opened(&block);
    let projection = Projection::only([takt_trace::Column::Name]);
    let range = opened
        .byte_ranges(0, &projection, &RowSelector::All)
        .unwrap()
        .remove(0);
    let mut bytes = block.data.to_vec();
    bytes[usize::try_from(range.start).unwrap() + 30] ^= 1;
    block.data = bytes.into();
    let whole = FetchedRanges::from_whole_file(block.data);
    let error = opened
        .decode(0, &projection, &RowSelector::All, &whole)
        .unwrap_err();
    let place = format!(
        "the data is damaged at byte {}, in column `name` of row group 0: the checksum of a page does not match",
        range.start
    );
    assert_eq!(error.to_string(), place);
}

#[test]
fn bytes_that_were_not_fetched_are_asked_for() {
    let opened = opened(&BLOCK);
    let error = opened.decode(
        0,
        &Projection::All,
        &RowSelector::All,
        &FetchedRanges::default(),
    );
    let error = error.unwrap_err();
    assert!(matches!(error, Error::NotFetched { .. }), "{error}");
}

#[test]
fn an_index_of_another_block_is_refused() {
    let mut meta = BLOCK.meta.clone();
    meta.block = takt_model::BlockId(uuid::Uuid::nil());
    let error = NativeBlock::parse(meta, &BLOCK.index, &footer(&BLOCK)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "the index is damaged in `header`: it belongs to another block"
    );
}

static STRIPED: LazyLock<EncodedBlock> = LazyLock::new(|| {
    let (stripes, keys) = shop_stripes(20);
    write_striped(&stripes, &keys)
});

#[test]
fn damage_anywhere_in_the_index_of_a_striped_block_is_an_error() {
    let length = STRIPED.index.len();
    assert_eq!(read_stripes(&STRIPED).unwrap().len(), 2);
    for at in (0..length).step_by(29).chain([length - 1]) {
        let mut flipped = STRIPED.index.to_vec();
        flipped[at] ^= 1 << (at % 8);
        for index in [flipped.into(), STRIPED.index.slice(..at)] {
            let block = EncodedBlock {
                index,
                ..STRIPED.clone()
            };
            let error = read_stripes(&block).unwrap_err();
            let is_explained =
                matches!(error, Error::Extent(_)) || error.to_string().contains("`head`");
            assert!(is_explained, "byte {at}: {error}");
        }
    }
}

#[test]
fn a_head_is_rejected_if_it_is_truncated_or_does_not_match_the_metadata() {
    let meta = &STRIPED.meta;
    let head = spans::head(&STRIPED);
    assert!((0..head.len()).all(|length| meta.decode_stripe_list(&head[..length]).is_err()));
    let other_block = BlockMeta {
        block: takt_model::BlockId(uuid::Uuid::nil()),
        ..meta.clone()
    };
    let more_stripes = BlockMeta {
        groups: meta.groups + 1,
        ..meta.clone()
    };
    for meta in [other_block, more_stripes] {
        assert_eq!(
            meta.decode_stripe_list(head).unwrap_err().to_string(),
            "the index is damaged in `head`: it does not match the metadata"
        );
    }
}

#[test]
fn a_damaged_page_of_a_later_stripe_is_an_error() {
    let last = read_stripes(&STRIPED).unwrap().pop().unwrap();
    let projection = Projection::only([takt_trace::Column::Name]);
    let range = last
        .opened
        .byte_ranges(0, &projection, &RowSelector::All)
        .unwrap()
        .remove(0);
    let base = last.meta.takt.stripe.unwrap().base;
    let mut data = STRIPED.data.to_vec();
    data[usize::try_from(base + range.start).unwrap() + 30] ^= 1;
    let block = EncodedBlock {
        data: data.into(),
        ..STRIPED.clone()
    };
    let error = read_stripes(&block).unwrap_err();
    assert!(matches!(error, Error::Page { .. }), "{error}");
}
