/** A user creates an API key, a script uses it, and the user revokes it. */

import { checkLook } from "./look";
import type { Page } from "./page";
import { journey, variable } from "./runner";
import { hasRow } from "./settings";

/** Checks the status that a script gets with this key. */
async function expectStatus(page: Page, token: string, address: string, expected: number): Promise<void> {
    const status = await page.evaluate<number>(`fetch("${address}", { headers: { Authorization: "Bearer ${token}" } }).then(({ status }) => status)`);
    if (status !== expected) throw new Error(`${address}: status ${status}, expected ${expected}`);
}

/** Submits the form, and returns the secret from the clipboard. */
async function create(page: Page): Promise<string> {
    await page.click("button", "Create the key");
    await page.sees("It will not be shown again.");
    await checkLook(page, "secret");
    await page.click("button", "Copy the key");
    await page.until("the copy", `document.querySelector("dialog[open] [data-copied]") !== null`);
    const token = await page.evaluate<string>("navigator.clipboard.readText()");
    await page.sees(token);
    await page.click("button", "Done");
    await page.until("a page without the secret", `!document.body.textContent.includes("${token}")`);
    return token;
}

journey(async (page) => {
    const [home] = variable("NODES").split(" ");
    await page.allowClipboard();
    await page.logIn(`${home}/#/settings/api-keys`, "wazuh", variable("PASSWORD"));
    await page.sees("No API keys");
    await page.until("the tabs in one row", `new Set([...document.querySelectorAll(".tabs a")].map((tab) => tab.offsetTop)).size === 1`);

    await page.click("button", "New key");
    await page.type("Name", "report");
    await page.type("Valid for", "400d");
    await page.click("field", "agent:read");
    await checkLook(page, "form");
    await page.click("button", "Create the key");
    await page.until("the limit of the lifetime", `document.querySelector("dialog[open] [role=alert]").innerText.includes("365")`);
    await page.type("Valid for", "36 hours");
    const report = await create(page);
    await hasRow(page, "report", "agent:read", "in 1 d", "never");

    await page.click("button", "New key");
    await page.type("Name", "monitor");
    await page.choose("Permissions", "*:read");
    const monitor = await create(page);
    await hasRow(page, "monitor", "all read actions");

    await expectStatus(page, report, "/agents/summary/status", 200);
    await expectStatus(page, report, "/v1/cluster", 403);
    await expectStatus(page, monitor, "/v1/cluster", 200);
    await page.until("the last uses", `!document.querySelector("table").innerText.includes("never")`);
    await checkLook(page, "keys");

    await page.click("button", "Revoke key report");
    await page.click("button", "Revoke the key");
    await page.until("a list without the key", `!document.querySelector("table").innerText.includes("report")`);
    await expectStatus(page, report, "/agents/summary/status", 401);
    await expectStatus(page, monitor, "/agents/summary/status", 200);
});
