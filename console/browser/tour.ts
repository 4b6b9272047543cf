/** Visits every page in all sizes and colours, and uses what all pages share: the palette, the menu of a phone, and Back. */

import { checkLook, faultsOfLook, loaded } from "./look";
import type { Page } from "./page";
import { addresses, call, visit } from "./pages";
import { journey, variable } from "./runner";

/** Limit for all bytes of the first load. */
const FIRST_LOAD = 300_000;

async function checkFirstLoad(page: Page): Promise<void> {
    const sizes = await page.evaluate<number[]>(`performance.getEntries().map((entry) => entry.transferSize).filter(Boolean)`);
    const size = sizes.reduce((sum, bytes) => sum + bytes, 0);
    console.log(`first load: ${size} bytes`);
    if (sizes.length < 3 || size >= FIRST_LOAD) throw new Error(`the first load must be a page, a script and styles below ${FIRST_LOAD} bytes: ${sizes}`);
}

/** The check must notice what it exists for. */
async function checkTheCheck(page: Page): Promise<void> {
    await page.evaluate(`{
        window.bad = document.body.appendChild(Object.assign(document.createElement("p"), { textContent: "pale and wide" }));
        Object.assign(bad.style, { color: "#888", width: "500px" });
    }`);
    const faults = (await faultsOfLook(page, "login")).join("\n");
    if (!/light: contrast .*pale and wide/.test(faults) || !/phone-dark: beyond the edge: P/.test(faults)) throw new Error(`faults are missing:\n${faults}`);
    await page.evaluate("bad.remove()");
}

async function checkAllPages(page: Page): Promise<void> {
    await page.until("an active agent", `fetch("/agents/summary/status", { headers: { Authorization: "Bearer " + JSON.parse(sessionStorage["muster-session"]).token } })
        .then((response) => response.json()).then(({ data }) => data.connection.active > 0)`);
    await call(page, "PUT", "/agents/restart");
    const { commands } = await call<{ commands: { id: number }[] }>(page, "GET", "/v1/commands");
    const faults: string[] = [];
    for (const [name, address] of addresses({ agents: "001", groups: "default", managers: "node-1", commands: String(commands[0].id) })) {
        await visit(page, address);
        faults.push(...(await faultsOfLook(page, name)));
        await page.until(`the heading and the health on ${name}`, `document.querySelector("main h1") && document.querySelector(".health").innerText.includes("3 of 3 nodes")`);
    }
    if (faults.length > 0) throw new Error(faults.join("\n"));
}

async function search(page: Page, text: string, first: string): Promise<void> {
    await page.key("k", { control: true });
    await page.type("Page, action, agent or group", text);
    await page.until(`the entry ${first}`, `document.getElementById(document.activeElement.getAttribute("aria-activedescendant"))?.innerText.startsWith("${first}")`);
}

async function usePalette(page: Page): Promise<void> {
    const opens = (address: string) => page.until(address, `location.hash === "${address}" && !document.querySelector("dialog[open]")`);
    await search(page, "001", "web");
    await checkLook(page, "palette");
    await page.key("Enter");
    await opens("#/agents/001");
    await search(page, "DEFAU", "default");
    await page.key("Enter");
    await opens("#/groups/default");
    await search(page, "restart default", "Restart group default");
    await page.key("Enter");
    await page.click("button", "Cancel");
    await search(page, "", "Overview");
    await page.key("ArrowDown");
    await page.key("Enter");
    await opens("#/agents");
    await search(page, "rebal", "Rebalance agents");
    await page.key("Enter");
    await page.click("button", "Rebalance");
    await page.sees("move some of them to the others");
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
    await page.click("button", "Verify");
    await page.sees("The chain is intact");
    await page.click("button", "Close");
    await visit(page, "#/cluster");
    await loaded(page);
    for (const [buttons, result] of [
        [["Check configurations"], "The configuration is valid on node-1, node-2, node-3."],
        [["Compare states"], "3 nodes have the same state"],
        [["Download snapshot", "Download"], ".snapshot, "],
        [["Export agent keys", "Export"], "Saved client.keys"],
        [["Drain: node-2", "Drain"], "node-2 is being drained."],
        [["End draining: node-2", "End draining"], "node-2 accepts agents again."],
        [["Restart: node-2", "Restart node-2"], "Restart ordered: node-2."],
    ] as const) {
        for (const button of buttons) await page.click("button", button);
        await page.sees(result);
        await page.evaluate(`document.querySelectorAll(".notices button").forEach((button) => button.click())`);
    }
}

journey(async (page) => {
    const [home] = variable("NODES").split(" ");
    await page.go(home);
    await page.sees("Log in");
    await checkFirstLoad(page);
    await checkTheCheck(page);
    await checkLook(page, "login");
    await page.logIn(home, "wazuh", variable("PASSWORD"));
    await checkAllPages(page);
    await usePalette(page);
    await usePhone(page);
    if (page.errors.length > 0) throw new Error(`errors in the browser:\n${page.errors.join("\n")}`);
    await operate(page);
});
