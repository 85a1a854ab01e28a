//! The keys that an archive needs.

use std::time::{Duration, UNIX_EPOCH};

use encryption::{ArchiveKeys, Encryption, IDENTITY, Provider};

use super::support::{pass, simulate};
use crate::{KeyInventory, Retention, Store, Target};

#[test]
fn clear_text_is_reported_until_it_expires() {
    simulate(async |mut world| {
        let age = Duration::from_secs(100);
        world.options.retention = Retention::Age(age);
        world.start().await.write("a", 2).await;
        let encryption = Encryption::new(vec![Provider::file("aesgcm", "key", &[7; 32])]).unwrap();
        let key = (encryption.write_key().name().to_owned(), None);
        world.encryption = encryption.clone();
        world.store = Store::new(world.archive.clone(), encryption);
        let expiry_from = |now: u64| UNIX_EPOCH + Duration::from_millis(now) + age;
        let earliest = expiry_from(world.now().0);
        let member = world.start().await;
        let inventory = KeyInventory::new(world.store.clone(), world.options.retention);
        let keys = inventory.keys().await.unwrap();
        let expiry = keys[IDENTITY].unwrap();
        assert!((earliest..=expiry_from(world.now().0)).contains(&expiry), "{expiry:?}");
        assert_eq!(keys, [key.clone(), (IDENTITY.to_owned(), Some(expiry))].into());
        pass(130).await;
        assert_eq!(inventory.keys().await, Ok([key].into()));
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}
