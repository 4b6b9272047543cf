/** Visits every page in all sizes and colours. */

import { checkLook, faultsOfLook } from "./look";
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
        bad.appendChild(document.createElement("button"));
        Object.assign(bad.style, { color: "#888", width: "500px" });
    }`);
    const faults = (await faultsOfLook(page, "login")).join("\n");
    if (!/light: contrast .*pale and wide/.test(faults) || !/button-name/.test(faults) || !/phone-dark: beyond the edge: P/.test(faults)) throw new Error(`faults are missing:\n${faults}`);
    await page.evaluate("bad.remove()");
}

async function checkAllPages(page: Page): Promise<void> {
    await page.until("an active agent", `fetch("/agents/summary/status", { headers: { Authorization: "Bearer " + JSON.parse(sessionStorage["muster-session"]).token } })
        .then((response) => response.json()).then(({ data }) => data.connection.active > 0)`);
    await call(page, "PUT", "/agents/restart");
    await call(page, "POST", "/groups", { group_id: "web" });
    await call(page, "PUT", "/agents/001/group/web");
    await call(page, "POST", "/v1/api-keys", { name: "nightly-report", permissions: [{ actions: ["*:read"] }, { actions: ["agent:restart"], resources: ["agent:group:web"] }] });
    const { commands } = await call<{ commands: { id: number }[] }>(page, "GET", "/v1/commands");
    const faults: string[] = [];
    for (const [name, address] of addresses({ agents: "001", groups: "web", managers: "node-1", commands: String(commands[0].id) })) {
        await visit(page, address);
        faults.push(...(await faultsOfLook(page, name)));
        await page.until(`the heading and the health on ${name}`, `document.querySelector("main h1") && document.querySelector(".health").innerText.includes("3 of 3 nodes")`);
    }
    if (faults.length > 0) throw new Error(faults.join("\n"));
}

/** Two rollouts in quick succession would have overlapping pins in the charts of a day. */
async function checkMarks(page: Page): Promise<void> {
    for (const kind of ["reconnect", "restart"]) await call(page, "POST", "/v1/commands", { kind, selector: { all: true }, offline: "wait" });
    await visit(page, "#/?range=24h");
    await page.until("one pin for all marks, and its legend", `(() => {
        const [pins, marks] = [document.querySelectorAll(".pins a"), document.querySelectorAll(".marks li")];
        return marks.length > 1 && pins.length === 1 && pins[0].innerText === "+" + (marks.length - 1) && document.querySelector(".legend .rollout") !== null;
    })()`);
}

async function checkManual(page: Page, home: string): Promise<void> {
    await visit(page, "#/help");
    await page.click("link", "manual");
    const manual = await page.otherTab(`${home}/manual/`);
    await manual.type("Search the manual", "read-only access");
    await checkLook(manual, "manual");
    await manual.click("button", "Search");
    await manual.until("a result", `document.querySelector(".result a")?.pathname.endsWith("/users.md")`);
    await checkLook(manual, "search of the manual");
    if (manual.errors.length > 0) throw new Error(`errors in the manual:\n${manual.errors.join("\n")}`);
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
    await checkMarks(page);
    await checkManual(page, home);
    if (page.errors.length > 0) throw new Error(`errors in the browser:\n${page.errors.join("\n")}`);
});
