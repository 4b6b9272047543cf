/** Uses what all pages share: the palette, the menu of a phone, and Back. Then runs the operations of the cluster. */

import { checkLook, loaded } from "./look";
import type { Page } from "./page";
import { visit } from "./pages";
import { journey, variable } from "./runner";

async function search(page: Page, text: string, first: string): Promise<void> {
    await page.until("the end of the last dialog", `!document.querySelector("dialog[open]")`);
    await page.key("k", { control: true });
    await page.type("Page, action, agent or group", text);
    await page.until(`the entry ${first}`, `document.getElementById(document.activeElement.getAttribute("aria-activedescendant"))?.innerText.startsWith("${first}")`);
}

async function usePalette(page: Page): Promise<void> {
    // The address changes before the page does.
    const opens = (address: string, title: string) =>
        page.until(address, `location.hash === "${address}" && document.title.startsWith("${title}") && !document.querySelector("dialog[open]")`);
    await search(page, "001", "web");
    await checkLook(page, "palette");
    await page.key("Enter");
    await opens("#/agents/001", "001");
    await search(page, "DEFAU", "default");
    await page.key("Enter");
    await opens("#/groups/default", "default");
    await search(page, "restart default", "Restart group default");
    await page.key("Enter");
    await page.until("Cancel at the edge, where the action cannot push it away", `(() => {
        const [footer, cancel] = document.querySelectorAll("dialog[open] footer, dialog[open] footer button");
        return cancel.innerText === "Cancel" && cancel.getBoundingClientRect().left === footer.getBoundingClientRect().left;
    })()`);
    await page.click("button", "Cancel");
    await search(page, "", "Overview");
    await page.key("ArrowDown");
    await page.key("Enter");
    await opens("#/agents", "Agents");
    await search(page, "rebal", "Rebalance agents");
    await page.key("Enter");
    await page.click("button", "Rebalance");
    await page.sees("move some of them to the others");
}

/** The key arrives after the address has changed, and before the browser reports this. */
async function openPaletteEarly(page: Page): Promise<void> {
    await page.evaluate(`(location.hash = "#/commands", dispatchEvent(new KeyboardEvent("keydown", { key: "k", ctrlKey: true })))`);
    await page.until("the palette on the next page", `document.title.startsWith("Commands") && document.querySelector("dialog.palette[open]") !== null`);
    await page.evaluate("history.back()");
    await page.until("the former page without the palette", `!document.title.startsWith("Commands") && !document.querySelector("dialog[open]")`);
}

async function usePhone(page: Page): Promise<void> {
    await page.size(390, 600);
    await page.click("button", "Menu");
    await page.until("all links on the screen", `[...document.querySelectorAll("#pages a")].every((link) => {
        const { width, right, bottom } = link.getBoundingClientRect();
        return width > 0 && right <= 390 && bottom <= 600;
    })`);
    await page.click("link", "Cluster");
    await page.sees("Maintenance");
    await page.until("a position in the list", "(scrollTo(0, 500), scrollY === 500)");
    await visit(page, "#/groups");
    await page.until("the top of the next page", `scrollY === 0 && document.title.startsWith("Groups")`);
    await page.evaluate("history.back()");
    await page.until("the former position", "scrollY === 500");
    await page.size(1280, 800);
}

async function operate(page: Page): Promise<void> {
    await page.send("Page.setDownloadBehavior", { behavior: "deny" });
    await visit(page, "#/audit");
    await page.sees("wazuh logged in.");
    await page.click("button", "Verify");
    await page.sees("The chain is intact");
    await page.click("button", "Close");
    await visit(page, "#/cluster");
    await loaded(page);
    for (const [buttons, result] of [
        [["Check configurations"], "The configuration is valid on node-1, node-2, node-3."],
        [["Check consistency"], "3 nodes have the same state"],
        [["Export agent keys", "Export"], "Saved client.keys"],
    ] as const) {
        for (const button of buttons) await page.click("button", button);
        await page.sees(result);
        await page.evaluate(`document.querySelectorAll(".notices button").forEach((button) => button.click())`);
    }
    const isCompared = `fetch("/v1/cluster/impact", { headers: { Authorization: "Bearer " + JSON.parse(sessionStorage["muster-session"]).token } })
        .then((response) => response.json()).then(({ items }) => items.every((host) => host.hosts_compared))`;
    await page.until("the reports of all hosts", isCompared, 60_000);
    await search(page, "drain node-2", "Drain node-2");
    await page.key("Enter");
    await page.click("button", "Drain");
    await page.sees("The drain has finished. No check has found a reason to keep this host running");
    await page.evaluate("scrollTo(0, 0)");
    await checkLook(page, "drained node");
    for (const button of ["Stop draining: node-2", "Stop draining"]) await page.click("button", button);
    await page.sees("node-2 is accepting agents again.");
    await page.evaluate(`document.querySelectorAll(".notices button").forEach((button) => button.click())`);
}

async function logInAgain(page: Page): Promise<void> {
    await page.sees("You have been logged out.");
    await page.type("Password", variable("PASSWORD"));
    await page.click("button", "Log in");
    await page.until("the new login", `!document.querySelector("dialog.lock")`);
}

/** Both log out all users. Node 4 waits to be added. */
async function replaceKeyAndNode(page: Page): Promise<void> {
    await page.click("button", "Rotate signing key");
    await page.click("button", "Rotate key");
    await logInAgain(page);
    await page.click("button", "Add or replace a node");
    await page.type("New node ID", "4");
    await page.type("Peer address", variable("NEW_PEER"));
    await page.choose("Replaces", await page.evaluate(`document.querySelector("dialog option:last-child").value`));
    await page.click("button", "Replace");
    await logInAgain(page);
    await page.sees("3 of 3 nodes, tolerates 1 failure");
    await page.click("button", "Restart: node-4");
    await page.click("button", "Restart node-4");
    await page.sees("Restart requested: node-4.");
}

journey(async (page) => {
    await page.logIn(variable("NODES").split(" ")[0], "wazuh", variable("PASSWORD"));
    await openPaletteEarly(page);
    await usePalette(page);
    await usePhone(page);
    if (page.errors.length > 0) throw new Error(`errors in the browser:\n${page.errors.join("\n")}`);
    await operate(page);
    await replaceKeyAndNode(page);
});
