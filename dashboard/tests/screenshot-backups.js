// Takes the manual's picture of the view of backups, for a server that has been rolled back.

import { test } from "node:test";
import { chooseMoment, open, see } from "./support/browser.js";
import { cleanUp, eventually, passSecond, paste, scratch, startMember } from "./support/server.js";

test("the picture of the backups is taken", async (t) => {
  t.after(cleanUp);
  const member = await startMember([`--archive=file://${scratch()}`]);
  const seconds = [];
  for (let second = 0; second < 12; second++) {
    for (let key = 0; key < 100; key++) await member.put(`/orders/${second}/${key}`, "paid");
    seconds.push(await passSecond());
  }
  await paste(`meridian rollback --revision 901 --yes --endpoints ${member.clients}`);

  const page = await open(t, `${member.url}/#backups`, {
    viewport: { width: 1280, height: 846 },
    colorScheme: "light",
  });
  await eventually(async () => {
    await page.reload();
    await see(page, "Restorable periods");
    return page.getByRole("heading", { name: "Went back" }).isVisible();
  });
  await chooseMoment(page, seconds[5] ?? 0);
  await page.getByLabel("Moment, in UTC").blur();
  await page.screenshot({ path: "../docs/images/backups.png" });
});
