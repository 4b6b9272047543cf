/**
 * What an operator does at night: logs in, finds one agent among many, restarts a group with a canary, corrects a
 * configuration, and continues when the node of the page dies.
 *
 * Needs the variables NODES (addresses, separated by blanks), PASSWORD (of the user wazuh), PID (process of the
 * first node), AGENT (name of one agent), GROUP and MEMBERS (its name and size). With MUSTER_TEST_TARGETS,
 * results above their targets are errors.
 */

import type { Chromium } from "./chromium";
import { correctConfiguration } from "./editor";
import { memoryForPages, report, timePerKey } from "./measure";
import type { Page } from "./page";
import { journey, request, variable } from "./runner";
import { manageSettings } from "./settings";

/** Returns the time of a step in milliseconds. */
async function timed(step: () => Promise<void>): Promise<number> {
    const start = Date.now();
    await step();
    return Date.now() - start;
}

async function findAgent(page: Page, name: string): Promise<void> {
    await page.click("link", "Agents");
    const row = `document.querySelectorAll("tbody a").length === 1 && document.querySelector("tbody a").innerText === ${JSON.stringify(name)}`;
    await page.until("the list", `document.querySelectorAll("tbody a").length > 20`);
    report("search, per key", await timePerKey(page, name), "ms");
    await page.until(`only the agent ${name}`, row);
    await page.click("link", name);
    await page.sees("Connection history");
    await page.sees("has not connected since its registration");
}

/** The search is literal, and ignores hidden fields. An action on all its results names them. */
async function selectFound(page: Page, members: number): Promise<void> {
    const found = (text: string) => page.until(text, `document.querySelector(".total").innerText === "${text}"`);
    await page.click("link", "Agents");
    // Each member reports its system, which is a column, and its architecture, which is not.
    for (const [text, total] of [["web", members], ["x86_64", 0], ["debian", members], ["-2500", 10], ["idle_2500", 0], ["-2500", 10]] as const) {
        await page.type("Search agents", text);
        await found(`${total} found`);
    }
    await page.click("field", "Select all 10 matching agents");
    await page.click("button", "Restart");
    await page.sees("Skips 10 agents");
    await page.type("Canary agents", "2");
    await page.until("the typed canary after the next dry run", `document.querySelector(".dry-run .preview") && document.querySelector("[name=canary]").value === "2"`);
    await page.sees("idle-25000 (25000), idle-25001 (25001)");
    await page.click("button", "Cancel");
    await page.click("button", "Remove");
    await page.sees("Agents: idle-25000 (25000), ");
    await page.click("button", "Cancel");
}

async function openGroup(page: Page, group: string): Promise<void> {
    await page.click("link", "Groups");
    await page.click("link", group);
    // The list of groups has buttons with the same names.
    await page.sees(`Group ${group}`);
}

async function restartGroup(page: Page, group: string, members: number): Promise<void> {
    await openGroup(page, group);
    await page.click("button", "Restart");
    await page.sees(`targets ${members} agents, ${members} of them connected now`);
    await page.sees("Agents: web");
    await page.click("button", `Restart ${members} agents`);
    await page.until("the page of the command", `document.querySelector("main h1")?.innerText.startsWith("Restart group ${group}")`);
    await page.sees("1 canary agent first"); // The dialog has proposed it.
    await page.until("all restarts", `document.querySelector(".head .badge")?.innerText === "finished"`, 60_000);
    await page.sees(`confirmed ${members}`);
}

/** Renames an agent of the command on the page, as another client does. The next visit of the page shows the new name. */
async function seeNewName(page: Page, group: string): Promise<void> {
    const name = "renamed-agent";
    await page.evaluate(`(async () => {
        const { token } = JSON.parse(sessionStorage.getItem("muster-session"));
        const id = document.querySelector("tbody a").getAttribute("href").split("/").pop();
        const headers = { Authorization: "Bearer " + token, "Content-Type": "application/json" };
        const response = await fetch("/v1/agents/" + id + "/name", { method: "PUT", headers, body: ${JSON.stringify(JSON.stringify({ name }))} });
        if (!response.ok) throw new Error(await response.text());
    })()`);
    await page.click("link", "Commands");
    await page.click("link", `restart group ${group}`);
    await page.sees(name);
}

async function surviveNode(page: Page, nodes: string[]): Promise<void> {
    await page.click("link", "Cluster");
    await page.sees("leader");
    await request("kill 0");
    await page.sees(`The console has failed over to ${(nodes[1] ?? "").replace("https://", "")}`);
    await page.until("the lost node", `[...document.querySelectorAll(".nodes > li")].some((row) => row.innerText.includes("node-1") && row.innerText.includes("unreachable"))`, 40_000);
    await page.click("link", "Groups");
    await page.click("button", "New group");
    await page.type("Group name", "after-the-failure");
    await page.click("button", "Create");
    await page.sees("Group after-the-failure");
}

async function run(page: Page, chromium: Chromium): Promise<void> {
    const nodes = variable("NODES").split(" ");
    const [home = ""] = nodes;
    const first = await timed(async () => {
        await page.go(home);
        await page.sees("Log in");
    });
    report("first page", first, "ms");
    await page.logIn(home, "wazuh", variable("PASSWORD"));
    await page.sees("All agents");
    await page.evaluate("window.isFormerPage = true");
    const agents = await timed(async () => {
        await page.send("Page.reload");
        await page.until("the agents", `!window.isFormerPage && document.querySelector(".figures a")?.innerText.endsWith("agents")`);
    });
    report("agents on the first page", agents, "ms");
    await findAgent(page, variable("AGENT"));
    const pid = Number(variable("PID"));
    report("memory for ten pages", await memoryForPages(chromium, page, home, pid, 10), "MiB");
    await selectFound(page, Number(variable("MEMBERS")));
    await restartGroup(page, variable("GROUP"), Number(variable("MEMBERS")));
    await seeNewName(page, variable("GROUP"));
    await openGroup(page, variable("GROUP"));
    await correctConfiguration(page, variable("GROUP"), Number(variable("MEMBERS")));
    await manageSettings(page);
    const before = page.errors.splice(0);
    await surviveNode(page, nodes);
    // Browsers report each failed connection to the dead node.
    const after = page.errors.filter((error) => !(error.includes("net::ERR_") && error.includes(home)));
    if (before.length + after.length > 0) throw new Error(`errors in the browser:\n${[...before, ...after].join("\n")}`);
    const foreign = page.requests.filter((url) => !url.startsWith("blob:") && !nodes.some((node) => url.startsWith(`${node}/`)));
    if (foreign.length > 0) throw new Error(`requests to other hosts:\n${foreign.join("\n")}`);
}

journey(run);
