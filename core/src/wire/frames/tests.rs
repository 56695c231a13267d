use super::*;
use crate::keyring::{Key, Keyring};
use crate::wire::seal::Sealer;

const TOKEN: [u8; 8] = *b"12345678";
const GRANT: Grant = Grant { limits: [0x8000, 0x40_8100], taken: [0x102, 0], is_busy: true };

/// What 0.1.7 writes for [`frames`], without a key and with that of [`sealer`]. Later releases must read these bytes.
const PLAIN_0_1_7: &str = "\
    01000000061f0a0a00000101000000121f0afd00000000000000000000000000000102000000090100000000\
    0040010004000000070000000568656c030000000005000000026c6f06000000210000000000008000000000\
    00004081000000000000000102000000000000000001";
const SEALED_0_1_7: &str = "\
    0a0000002401256d79dabdc0944c8c2a3969d2542392a026b1b375129859e1f9187ce6d20aee1a9cfb0a0000\
    0030019b30e2f2ac7db42b34fe43aff8681f3b5f776605a06f952df065f2c5b934117cadd695af66df5330b9\
    a7e811d18f3f0a0000002701e52c4d1f1df9f4e0eb7e148be677d1d156efddb3ebb519db4ffdd262069fe1e2\
    5f505061fcd10a0000002501e2309eaf7ea4ff82e099aa9d03f7ca5881019ff7b0f98e860a235c5440c996fa\
    0f44e4f20a0000001e01f8e9aa9b6d8acae40895100bf24f3ba2408bec22880e619ee2ce8030b40a00000020\
    014519f84229ff48bbd04f7a78a7cd0198655e67b0130afd733ba7e138d52ed70a0000003f01581d1459fdfd\
    8afcc32a72967895c4bce94e22ec5fde65dc9707ae74fb0ae05254d0e0d42efe588c0293df2daded354d82f5\
    cf1b32b66b163d3a938c4042";
const WELCOME_0_1_7: &str =
    "3132333435363738000000000000800000000000004081000000000000000102000000000000000001";

fn frames() -> [Frame<'static>; 7] {
    [
        Frame::From(SocketAddr::from(([10, 0, 0, 1], 7946))),
        Frame::From(SocketAddr::from(([0xfd00, 0, 0, 0, 0, 0, 0, 1], 7946))),
        Frame::Want { lane: LONG, limit: 0x40_0100 },
        Frame::Begin { len: 5, bytes: b"hel" },
        Frame::Short(b""),
        Frame::More(b"lo"),
        Frame::Grant(GRANT),
    ]
}

fn sealer() -> Sealer {
    Sealer::new(&Keyring::with_primary(Key::new(&[7; 16]).expect("16 bytes")))
}

fn rules(sealer: &Sealer) -> PacketRules<'_> {
    PacketRules {
        label: "blue",
        skip_inbound_label_check: false,
        sealer,
        seal_version: 1,
        verify_incoming: true,
        verify_outgoing: true,
        compression: false,
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|it| [it >> 4, it & 15])
        .filter_map(|it| char::from_digit(it.into(), 16))
        .collect()
}

fn written(sealer: &Sealer) -> Vec<u8> {
    let (mut framing, mut rng) = (Framing::of_sender(TOKEN), Rng::from_seed([1; 32]));
    let mut bytes = Vec::new();
    frames().iter().for_each(|it| framing.write(it, &rules(sealer), &mut rng, &mut bytes));
    bytes
}

/// Reads the bytes in chunks, checks them against [`frames`], and returns how many frames they have.
fn read(
    mut framing: Framing,
    bytes: &[u8],
    chunk: usize,
    sealer: &Sealer,
) -> Result<usize, DropReason> {
    let (mut count, mut buffer) = (0, Vec::new());
    for mut chunk in bytes.chunks(chunk) {
        while let Some(frame) = framing.read(&mut chunk, &rules(sealer), &mut buffer)? {
            assert_eq!(frame, frames()[count]);
            count += 1;
        }
    }
    Ok(count)
}

#[test]
fn the_frames_of_0_1_7_are_written_and_read_however_they_are_cut() {
    let plain = Sealer::new(&Keyring::default());
    let welcome = Welcome { token: TOKEN, grant: GRANT };
    assert_eq!(
        [written(&plain), written(&sealer()), welcome.encode()].map(|it| hex(&it)),
        [PLAIN_0_1_7, SEALED_0_1_7, WELCOME_0_1_7]
    );
    assert_eq!(Welcome::decode(&welcome.encode()), Some(welcome));
    for sealer in [plain, sealer()] {
        let bytes = written(&sealer);
        for chunk in 1..=bytes.len() {
            assert_eq!(read(Framing::of_sender(TOKEN), &bytes, chunk, &sealer), Ok(7));
        }
    }
}

#[test]
fn a_sealed_frame_is_valid_only_at_its_place_in_its_connection() {
    let (sealer, refused) = (sealer(), Err(DropReason::Decrypt));
    let bytes = written(&sealer);
    assert_eq!(read(Framing::of_sender(*b"87654321"), &bytes, 99, &sealer), refused);
    assert_eq!(read(Framing::of_receiver(TOKEN), &bytes, 99, &sealer), refused);
    let first = &bytes[..frame_len(&bytes).unwrap()];
    assert_eq!(read(Framing::of_sender(TOKEN), &first.repeat(2), 99, &sealer), refused);
    let plain = written(&Sealer::new(&Keyring::default()));
    assert_eq!(read(Framing::of_sender(TOKEN), &plain, 99, &sealer), refused);
}

#[test]
fn malformed_frames_are_refused_before_they_take_memory() {
    let plain = Sealer::new(&Keyring::default());
    let too_long = b"\x05\x00\x01\x00\x00";
    for bytes in
        [&too_long[..], b"\x07\0\0\0\0", b"\x01\0\0\0\x03abc", b"\x02\0\0\0\x09\x0212345678"]
    {
        assert_eq!(read(Framing::of_sender(TOKEN), bytes, 2, &plain), Err(DropReason::Decode));
    }
}
