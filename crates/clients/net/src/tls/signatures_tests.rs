//! Tests against signatures of the text `message` that were created with OpenSSL.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use webpki::ring::RSA_PKCS1_2048_8192_SHA256;

use super::*;

const P521_KEY: &str = "BACBLqs+e1mbffh/s4J8dhHZhJTRSB0IpuretaYycyTwasX5z5wNK9B4Tm7tmn+gV5hxtJOySCEGd0C8eYjueuG2gwEAn4J0St381P90ggvc3gB7SKQW7l\
     QP3hVm8KOwISuMujLgJmsaXFBlzWyiLxs9SX8HvaFavTHUpKhbpBdBZVx24Q==";

/// Hash, signature.
static P521_SIGNATURES: [(Hash, &str); 3] = [
    (
        Hash::Sha256,
        "MIGIAkIB3P62jfWxx/yGZ9BL/x5B2RgOrK0YCSQk5yKU/IFNBXaleVX2LdziPw5zvmg6lqgO0Ve4H/C07IIxFKCWDwhDfEQCQgCRUjf0LY6AUXUtdlVClE\
     mdiz2wQMT52di9kokTDJsTJw0tl1TIEkKsvvU4SrNcdDxMrKKL8WYs3mH5XBXIx9xysA==",
    ),
    (
        Hash::Sha384,
        "MIGIAkIBApXv0ye2LyOsEUubotlDnNv8bIJ7KtSIuwZDywbW3peVC8S+lK2rsL+JmV1VOhshWVrKIiQidPgapQDFeV30eq4CQgD9yVTdw8BZfoMkuZrfst\
     wfl6sqaKoQnXDdyeRiZPpmrrLa/QdUDSlp1GHhZaKK17Qbtdsw9XDt1aTFqw66d+o0PQ==",
    ),
    (
        Hash::Sha512,
        "MIGIAkIAqprYTkIYyk80tcduxhlF6su0JRW+M6OP60xTHt8Iw7HdMhSktx2LoF7qmZwkuI8+6++iSlB4qOH/Q1nz4/jnnoYCQgEWqieibkdeXaeqw0phkA\
     TCq42HNYoPhRjg8fIIlXtGIiGm0jxdEtCRxXyv93wZxMVZRVRPkxDfYSOunHVs/IT8EQ==",
    ),
];

/// 1024 bits.
const KEY_1024: &str = "MIGJAoGBAL6TNrh1wzwJ0+I7nLbMxwDWHLsDwpmieed5/QjPuZy0t/NL2wY60g9bdirR7FVL1nN4fKEFQAj9g/QpgJt4PRBqBkzM926/1fULDpTbNyQ2Gd\
     4To8M+BWxuQ47/txzRU2ZfZjr/kTBggkMIdtl3nGs8cbLavazOl09NFas+ueXDAgMBAAE=";
/// 1025 bits.
const KEY_1025: &str = "MIGJAoGBAV93aM0HuJjA9QqadqYxYQAUhvYF25Hjh0tamsYsdshonXhNGB5LLzgI4LX8qYwXUej3bwCHfpSSXahO8VAci1mRjhM+WqffwpLdjswF5GIIr0\
     GInijAhBmZdvk4G6eMunsJRb7UAJrX5qL8kmYM2c0a/1mvvxdq6yIut5lNo+x5AgMBAAE=";

/// Key, hash, padding, signature.
static RSA_SIGNATURES: [(&str, Hash, Padding, &str); 10] = [
    (
        KEY_1024,
        Hash::Sha256,
        Padding::Pkcs1,
        "u8JGV4ZxB4pag+Ms4FgcfCKQMZuq375A8STpBwb7nKYTpRYd4hRxJbpomOiyXxVJSgrxyUx05TmiJYpkyiMZddpnEX6mm4DlfY9gS6XGRWgjbbyzMcD7Jo\
     v9Qjc6SNWffw9Ws9ZjG3A6CH4SVBpwc2OTsUBSJLUybXa2D5M9Bdk=",
    ),
    (
        KEY_1024,
        Hash::Sha256,
        Padding::Pss,
        "ow07csudVVpc+KYRwXitxwKKXpKEwlJUyU9SxTzmsPX2ZN7r2xcKiLCSxkJrs8MnLmdnD9fanEB1IZ3CENnkONg+KkQxwKmDyrw46MTug+sbUjiQe6G6Xu\
     6gCVAa5yCOWqlIJxic62DKn6onNGSTtK+4S16RBiok2iB9oVGxrhw=",
    ),
    (
        KEY_1024,
        Hash::Sha384,
        Padding::Pkcs1,
        "uRjmosfs3mmde86wrIoRk+jsIt9JhXC7O4qVku2onZ7BV9DNdnqRtHCNrXBrmvGrGtjOgEbioVzyf4MWU3lx6VO+Q1TdtsVOHIPAICANNmmhcyRau0PDAt\
     UB88AfUTQb3AIa9lreEAsxcu6voScH2ywadUmuS8fA6mKw8imxOxM=",
    ),
    (
        KEY_1024,
        Hash::Sha384,
        Padding::Pss,
        "rc1MnYBytuV67OAJQ0qbGx/81rBlZ8d0RLyGR2wNMwWR+MigyZe3h16i46FK4Hbu7oVRBpfX18+NWgrWJSh4HAnCR2k6Kv1/jCS2Bb62Lslfn1lBvi7/VJ\
     58XTOkVfMOLd3AjC54hQvPw14JVoFVhy3HkkzCkH2wLq8wI4AUFwE=",
    ),
    (
        KEY_1024,
        Hash::Sha512,
        Padding::Pkcs1,
        "d2GczI9D6GWZRjFPBWRzo7VTIcMCuF2/nWjeMh4PBuSOjMnVakH+V1HI8veqrC9WE3CK+OLoFnBSJTM+lPjl/9WaKQ9ngf1yQkS3A5iFDXc2tYdCrNNa+h\
     E4/x9V1FENMq0p1yFPdMW+tGD3PdTWcFVvq6jCkVTndvcqGh1OLpM=",
    ),
    (
        KEY_1025,
        Hash::Sha256,
        Padding::Pkcs1,
        "ALudQH0lHraRF2o7ahx64epxga6aiJVrnYuTmMRFEuSRw0jBLqfunKFV2MX/R9VILSrSUwR4k9CsLtYsZRmWDqISOPqUpGJ7gray4ngUq+cA3vn32cQ4lF\
     wBFaTh9h7g+Nlz+qaklYk2u6U2gg/dRKj18ECl6jTMMMsb/pSUhJMW",
    ),
    (
        KEY_1025,
        Hash::Sha256,
        Padding::Pss,
        "ANnySZioRt0o59s/jfyTbD6vY251RIZuldL8NrsZUOWtE0MGO29LR6UvAC5OHhgJ7fSIChdJF2h3lxmpQZzowvE+74Z/aaFp2Pz8ToQCmzYInpDy0aLUDk\
     d2alRUXLVSBl+hS6vZ21rL0rL7QOs2cG5Nn8Rn8ROiM6qHRYi+IiJk",
    ),
    (
        KEY_1025,
        Hash::Sha384,
        Padding::Pkcs1,
        "AUmSn8kXmUtYe1enXu/+wiHvVPh2xPCpZYN/Fw+hGVQTfmmuY6GygWWI8x7wks+dOjuvN33CxgXOmAYUc/ZOP4dFXfB6OjFCw6TJgXLaNUMutv1uzBAb4G\
     ROs17Z+EkcdLoJHT0ATbJqNlAYnyjHvSpG7CHlQuDHJoPfQOdEsw/D",
    ),
    (
        KEY_1025,
        Hash::Sha384,
        Padding::Pss,
        "AF+cwSTtksL6IPOO28VgkscxWr9UnUu3gTzON9U9gp4idF5mb/oHZLiNsKhYfZLF/yPpGth3wlnIighd5wVLPb3818ercVB5f7HQ+fJoHuNiuB1Tb6WlqF\
     ENgFY7Jff/SS7YG/DBv8xtwq3x1KixzzVF4tD2Ajot+hq67uaP/h0c",
    ),
    (
        KEY_1025,
        Hash::Sha512,
        Padding::Pkcs1,
        "ATwHTctuo8KPCKgD8Nb5kWXYy/YxPpoZk/7//W0LxjU8RAzSACcR3UqipEwKxOYBo2Pza7K9PfTAE4SWwPepXko+iqy6ko+Swz+RGLWonmt8qWajvRjAlh\
     6zjSNSg1AebRw/vg/7Fab3J7BzJgmwupbJ3U1o2Qv2IIYnGOnIXlkt",
    ),
];

fn decode_base64(text: &str) -> Vec<u8> {
    STANDARD.decode(text).unwrap()
}

/// Asserts that a signature verifies for its message and key, and fails after any modification.
fn assert_verifies_only_unmodified(
    algorithm: &dyn SignatureVerificationAlgorithm,
    key: &[u8],
    signature: &[u8],
) {
    assert!(algorithm.verify_signature(key, b"message", signature).is_ok(), "{algorithm:?}");
    assert!(algorithm.verify_signature(key, b"massage", signature).is_err(), "{algorithm:?}");
    for offset in (0..signature.len()).step_by(16) {
        let mut changed = signature.to_vec();
        changed[offset] ^= 1;
        assert!(algorithm.verify_signature(key, b"message", &changed).is_err(), "byte {offset}");
        assert!(
            algorithm.verify_signature(key, b"message", &signature[..offset]).is_err(),
            "truncated at {offset}"
        );
    }
    for key in [&key[..key.len() - 1], &key[1..], &[4], &[]] {
        assert!(algorithm.verify_signature(key, b"message", signature).is_err());
    }
}

#[test]
fn p521_signature_is_bound_to_message_key_and_hash() {
    let key = decode_base64(P521_KEY);
    for (hash, signature) in &P521_SIGNATURES {
        let signature = decode_base64(signature);
        assert_verifies_only_unmodified(&P521(*hash), &key, &signature);
        for (other, _) in &P521_SIGNATURES {
            assert_eq!(P521(*other).verify_signature(&key, b"message", &signature).is_ok(), other == hash);
        }
    }
}

#[test]
fn short_rsa_signature_is_bound_to_message_hash_and_padding() {
    let ring_algorithm = RSA_PKCS1_2048_8192_SHA256;
    for (key, hash, padding, signature) in &RSA_SIGNATURES {
        let (key, signature) = (decode_base64(key), decode_base64(signature));
        assert_verifies_only_unmodified(
            &Rsa { ring_algorithm, hash: *hash, padding: *padding },
            &key,
            &signature,
        );
        for other in [Hash::Sha256, Hash::Sha384, Hash::Sha512] {
            for other_padding in [Padding::Pkcs1, Padding::Pss] {
                let algorithm = Rsa { ring_algorithm, hash: other, padding: other_padding };
                let is_same = other == *hash && other_padding == *padding;
                assert_eq!(
                    algorithm.verify_signature(&key, b"message", &signature).is_ok(),
                    is_same,
                    "{algorithm:?} {hash:?} {padding:?}"
                );
            }
        }
    }
}

#[test]
fn rejects_keys_below_1024_bits() {
    let mut key = decode_base64(KEY_1024);
    key[7] = 0;
    let algorithm =
        Rsa { ring_algorithm: RSA_PKCS1_2048_8192_SHA256, hash: Hash::Sha256, padding: Padding::Pkcs1 };
    assert!(algorithm.verify_signature(&key, b"message", &decode_base64(RSA_SIGNATURES[0].3)).is_err());
}
