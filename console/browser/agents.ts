/**
 * Finds agents with chips, selects a range, saves a view, returns with Back, and uses the actions for one agent.
 *
 * Needs the variables NODES and PASSWORD, and connected agents with the label env=prod.
 */

import { checkLook } from "./look";
import type { Page } from "./page";
import { call, visit } from "./pages";
import { journey, variable } from "./runner";

/** Agents that never connect, from `idle-1000` on. The list needs several requests for them. */
const IDLE = 400;

const total = (page: Page, text: string) => page.until(text, `document.querySelector(".total")?.innerText === "${text}"`);
const box = (name: string) => `document.querySelector('[aria-label="Select ${name}"]')`;

async function filterWithChips(page: Page): Promise<void> {
    const { data } = await call<{ data: { total_affected_items: number } }>(page, "GET", "/agents?label=env=prod");
    await visit(page, "#/agents");
    await page.type("Search agents", "label:env=pro");
    await page.until("the suggestion", `document.querySelector("[role=option]")?.innerText.startsWith("label:env=prod")`);
    await checkLook(page, "suggestions");
    await page.key("Enter");
    await total(page, `${data.total_affected_items} found`);
    await page.until("the address", `location.hash === "#/agents?label=env%3Dprod"`);
    await page.type("Search agents", "=PROD");
    await page.key("ArrowDown");
    await page.until("the match", `document.querySelector("tbody .c-labels mark")?.innerText === "=prod"`);
    await page.until("the first row after one arrow key", `document.querySelector(".agents [role=status]").textContent === document.querySelector("tbody a").textContent`);
    await checkLook(page, "chips");
    // A filter applies when the user leaves the box.
    await page.type("Search agents", "status:never-connected");
    await page.evaluate("document.activeElement.blur()");
    await page.sees("No matching agents");
    await page.click("button", "Remove label:env=prod");
    await total(page, `${IDLE} found`);
    await page.sees("it has never connected");
}

async function findOutdated(page: Page): Promise<void> {
    const { data } = await call<{ data: { total_affected_items: number } }>(page, "GET", "/agents/outdated");
    await visit(page, "#/agents");
    await page.click("button", "outdated");
    await total(page, `${data.total_affected_items} found`);
}

async function saveView(page: Page): Promise<void> {
    await page.click("any", "Views");
    await page.type("View name", "Idle");
    await page.click("button", "Save");
    await page.key("Escape");
    await page.type("Search agents", "nothing has this name");
    await page.click("button", "Show all agents");
    await page.until("all agents", `location.hash === "#/agents"`);
    await page.click("any", "Views");
    await page.click("button", "Idle");
    await total(page, `${IDLE} found`);
}

/** The page has never read the rows in the middle of the range. */
async function selectRangeAndReturn(page: Page): Promise<void> {
    await page.click("field", "Select idle-1002");
    await page.evaluate(`document.querySelector(".agents").scrollTop = 11_900`);
    await page.until("the row", `${box("idle-1352")} !== null`);
    await page.evaluate(`${box("idle-1352")}.dispatchEvent(new MouseEvent("click", { shiftKey: true, bubbles: true }))`);
    await page.sees("351 agents selected");
    await checkLook(page, "selection");
    await page.click("link", "idle-1355");
    await page.sees("Connection history");
    await page.evaluate("history.back()");
    await page.until("the former place", `document.querySelector(".agents")?.scrollTop === 11_900 && ${box("idle-1352")}?.checked`);
    await page.sees("351 agents selected");
}

async function maintainAgent(page: Page): Promise<void> {
    const more = async (item: string) => {
        await page.click("any", "More");
        await page.click("button", item);
    };
    await more("Register manually");
    await page.type("Name", "idle-1000");
    await page.click("button", "Register agent");
    await page.until("the refusal", `document.querySelector("dialog [role=alert]")?.innerText.includes("name")`);
    await page.type("Name", "by-hand");
    await page.type("Allowed source", "10.0.0.0/24");
    await page.click("button", "Register agent");
    const key = await page.until<string>("the key", `document.querySelector("dialog pre")?.innerText`);
    await checkLook(page, "key");
    await page.click("link", "Open the agent");
    await page.sees("Connection history");
    await more("Rename");
    await page.type("New name", "renamed");
    await page.click("button", "Rename agent");
    await page.until("the new name", `document.querySelector("h1").innerText === "renamed"`);
    await more("Show key");
    await page.sees(key);
    await page.click("button", "Done");
    await more("Run active response");
    await page.type("Command", "!restart-wazuh");
    await page.click("button", "Run command");
    await page.until("the refusal", `document.querySelector("dialog [role=alert]")?.innerText.includes("not active")`);
    await page.click("button", "Cancel");
    await more("Approve re-enrollment");
    await page.click("button", "Approve");
    await page.click("button", "Withdraw");
    await page.until("no approval", `!document.body.innerText.includes("takes over the registration")`);
}

async function queryAgent(page: Page): Promise<void> {
    await visit(page, "#/agents?label=env=prod&status=active&q=version<5");
    await page.until("the list", `document.querySelector("tbody a[href^='#/agents/']")?.click() ?? location.hash.startsWith("#/agents/")`);
    await page.choose("Query", "agent");
    await page.sees("msg_count");
    await page.click("link", "env=prod");
    await page.until("the filter", `document.querySelector(".chips")?.innerText.includes("label:env=prod")`);
}

async function importKeys(page: Page): Promise<void> {
    const keys = `9001 imported any ${"1".repeat(64)}\r\n9002 idle-1001 any ${"2".repeat(64)}\r\n`;
    // A test cannot operate the dialog of the system.
    await page.evaluate(`HTMLInputElement.prototype.click = function () {
        const chosen = new DataTransfer();
        chosen.items.add(new File([${JSON.stringify(keys)}], "client.keys"));
        this.files = chosen.files;
        this.dispatchEvent(new Event("change"));
    }`);
    await visit(page, "#/import");
    await page.click("button", "Choose client.keys");
    await page.sees("Skips 1 agent.");
    await page.click("button", "Import 1 agent");
    await page.sees("1 agent imported, 1 skipped.");
}

journey(async (page) => {
    await page.logIn(variable("NODES").split(" ")[0], "wazuh", variable("PASSWORD"));
    const ids = Array.from({ length: IDLE }, (_, index) => String(1_000 + index));
    const agents = ids.map((id) => ({ id, name: `idle-${id}`, address: "any", key: id.padStart(64, "0") }));
    await call(page, "POST", "/v1/import/agents", { through: ids[IDLE - 1], agents });
    for (const step of [filterWithChips, saveView, selectRangeAndReturn, maintainAgent, queryAgent, importKeys, findOutdated]) await step(page);
    // Browsers report the refused registration.
    const errors = page.errors.filter((error) => !error.includes("status of 400"));
    if (errors.length > 0) throw new Error(`errors in the browser:\n${errors.join("\n")}`);
});
