//! The two ciphers (`docs/internals/agent-protocol.md`, section 3.4). Both use CBC with a constant initialisation vector. Their
//! keys are derived from the client key (section 3.3).

use std::sync::OnceLock;

use aes::Aes256;
use aes::cipher::block_padding::{NoPadding, Pkcs7};
use aes::cipher::{Array, BlockModeDecrypt, BlockModeEncrypt, InnerIvInit, KeyInit};
use blowfish::Blowfish;
use cbc::{Decryptor, Encryptor};

use super::digest::md5_hex;
use super::error::CodecError;

const AES_IV: [u8; 16] = *b"FEDCBA0987654321";
const BLOWFISH_IV: [u8; 8] = [0xfe, 0xdc, 0xba, 0x98, 0x76, 0x54, 0x32, 0x10];
const AES_BLOCK: usize = 16;

/// Encryption method of a message. Replies to an agent use the cipher of its latest message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Cipher {
    /// AES-256-CBC with PKCS#7 padding, the default of agents.
    #[default]
    Aes,
    /// Blowfish-CBC without padding, for agents that are configured for it.
    Blowfish,
}

impl Cipher {
    /// Returns the token that precedes the ciphertext.
    pub fn token(self) -> &'static [u8] {
        match self {
            Self::Aes => b"#AES:",
            Self::Blowfish => b":",
        }
    }

    /// Returns the cipher whose token is at the start of `bytes`.
    pub(super) fn leading(bytes: &[u8]) -> Option<Self> {
        [Self::Aes, Self::Blowfish].into_iter().find(|method| bytes.starts_with(method.token()))
    }

    /// Returns the length of the ciphertext, in bytes. The length of the plaintext must be a multiple of eight.
    pub(super) fn encrypted_len(self, plain_bytes: usize) -> usize {
        match self {
            Self::Aes => (plain_bytes / AES_BLOCK + 1) * AES_BLOCK,
            Self::Blowfish => plain_bytes,
        }
    }
}

/// Both ciphers for one client key.
///
/// The AES key is expanded at once. The Blowfish key schedule takes 4 KiB and 521 encryptions, so it is created at the
/// first Blowfish message.
pub(super) struct Ciphers {
    aes: Aes256,
    blowfish: OnceLock<Box<Blowfish>>,
    secret: [u8; 47],
}

impl Ciphers {
    /// Derives both keys (section 3.3) from `md5(key)` and the first 15 digits of `md5(md5(name) md5(id))`.
    pub(super) fn derive(id: &str, name: &str, client_key: &str) -> Self {
        let of_key = md5_hex(&[client_key.as_bytes()]);
        let of_names = md5_hex(&[&md5_hex(&[name.as_bytes()]), &md5_hex(&[id.as_bytes()])]);
        let mut secret = [0; 47];
        secret[..32].copy_from_slice(&of_key);
        secret[32..].copy_from_slice(&of_names[..15]);
        Self { aes: Aes256::new(&Array(of_key)), blowfish: OnceLock::new(), secret }
    }

    fn blowfish(&self) -> &Blowfish {
        self.blowfish
            .get_or_init(|| Box::new(Blowfish::new_from_slice(&self.secret).expect("47 bytes are a valid key length")))
    }

    /// Encrypts the first `plain_bytes` of `buffer` in place. The rest of the buffer has exactly the size of the
    /// padding.
    pub(super) fn encrypt(&self, method: Cipher, buffer: &mut [u8], plain_bytes: usize) {
        match method {
            Cipher::Aes => Encryptor::inner_iv_init(&self.aes, &Array(AES_IV))
                .encrypt_padded::<Pkcs7>(buffer, plain_bytes)
                .map(drop),
            Cipher::Blowfish => Encryptor::inner_iv_init(self.blowfish(), &Array(BLOWFISH_IV))
                .encrypt_padded::<NoPadding>(buffer, plain_bytes)
                .map(drop),
        }
        .expect("the plaintext length is a multiple of eight and the buffer has space for the padding");
    }

    /// Decrypts `buffer` in place and returns the plaintext.
    pub(super) fn decrypt<'a>(&self, method: Cipher, buffer: &'a mut [u8]) -> Result<&'a [u8], CodecError> {
        match method {
            Cipher::Aes => Decryptor::inner_iv_init(&self.aes, &Array(AES_IV)).decrypt_padded::<Pkcs7>(buffer),
            Cipher::Blowfish => {
                Decryptor::inner_iv_init(self.blowfish(), &Array(BLOWFISH_IV)).decrypt_padded::<NoPadding>(buffer)
            }
        }
        .map_err(|_| CodecError::Undecryptable)
    }

    #[cfg(test)]
    pub(super) fn secret(&self) -> &[u8; 47] {
        &self.secret
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_secret_matches_the_vector() {
        let key = "6f1c2b7a9d3e4f508172635445362718a9b8c7d6e5f4031221304f5e6d7c8b9a";
        let ciphers = Ciphers::derive("001", "web-01", key);
        assert_eq!(ciphers.secret(), b"63211dfe7541006e88837417b754edbc725a2967a61c602");
    }

    #[test]
    fn each_cipher_decrypts_only_its_own_output() {
        let ciphers = Ciphers::derive("001", "web-01", "key");
        for method in [Cipher::Aes, Cipher::Blowfish] {
            let mut buffer = vec![7; method.encrypted_len(24)];
            ciphers.encrypt(method, &mut buffer, 24);
            assert_ne!(buffer[..24], [7; 24]);
            assert_eq!(ciphers.decrypt(method, &mut buffer), Ok(&[7; 24][..]));
        }
    }

    #[test]
    fn a_broken_block_does_not_decrypt() {
        let ciphers = Ciphers::derive("001", "web-01", "key");
        for method in [Cipher::Aes, Cipher::Blowfish] {
            assert_eq!(ciphers.decrypt(method, &mut [1; 23]), Err(CodecError::Undecryptable));
        }
        assert_eq!(ciphers.decrypt(Cipher::Aes, &mut []), Err(CodecError::Undecryptable));
    }
}
