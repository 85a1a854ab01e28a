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
        world.store = Store::new(world.archive.clone(), encryption);
        let expiry = UNIX_EPOCH + Duration::from_millis(world.now().0) + age;
        let member = world.start().await;
        let inventory = KeyInventory::new(world.store.clone(), world.options.retention);
        assert_eq!(
            inventory.keys().await,
            Ok([key.clone(), (IDENTITY.to_owned(), Some(expiry))].into())
        );
        pass(130).await;
        assert_eq!(inventory.keys().await, Ok([key].into()));
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}
