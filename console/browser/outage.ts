/** The cluster loses its majority and gets it back, while one operator is logged in and another one is not. */

import { checkLook, loaded } from "./look";
import { Page } from "./page";
import { visit } from "./pages";
import { journey, request, variable } from "./runner";

const OUTAGE = "No quorum (1 of 3 nodes up), changes are blocked. Agents stay connected";

/** Time for the start of a node and an election. */
const RECOVERY = 60_000;

function showsHealth(page: Page, text: string): Promise<unknown> {
    return page.until(`the health "${text}"`, `document.querySelector(".health")?.textContent === ${JSON.stringify(text)}`, RECOVERY);
}

function showsNodes(page: Page, states: string): Promise<unknown> {
    return page.until(`the states ${states}`, `[...document.querySelectorAll(".nodes header .badge")].map((e) => e.innerText).join() === "${states}"`);
}

async function lacks(page: Page, pattern: RegExp): Promise<void> {
    const text = await page.evaluate<string>("document.body.innerText");
    if (pattern.test(text)) throw new Error(`the page must not match ${pattern}:\n${text}`);
}

/** Makes node 3 the leader, so that the node of the page is left with a dead leader. */
async function moveLeadership(page: Page): Promise<void> {
    await page.sees("Peer address");
    if (await page.evaluate(`document.querySelector('[aria-label="Make leader: node-3"]') !== null`)) {
        await page.click("button", "Make leader: node-3");
        await page.click("button", "Make leader");
    }
    await showsNodes(page, "follower,follower,leader");
}

async function readAdvice(page: Page): Promise<void> {
    await visit(page, "#/");
    await page.click("button", await page.until<string>("the button of a problem", `document.querySelector(".problems button")?.innerText`, RECOVERY));
    await page.until("a link to the manual", `document.querySelector("dialog[open] a")?.pathname.startsWith("/manual/")`);
    await checkLook(page, "advice");
    await visit(page, "#/cluster");
}

/** Without the node's advice, the last resort must not be the only step. */
async function loseAdvice(page: Page): Promise<void> {
    await page.evaluate(`(() => {
        window.realFetch = fetch;
        window.fetch = (url, options) => String(url).includes("/v1/problems") ? Promise.resolve(new Response("", { status: 500 })) : realFetch(url, options);
    })()`);
    await page.until("the steps without a command", `!document.body.innerText.includes("muster serve --config")`, RECOVERY);
    await page.sees("Do not restart a running node");
    await page.evaluate("void (window.fetch = realFetch)");
}

async function readOutage(page: Page, home: string): Promise<void> {
    await page.sees(OUTAGE, RECOVERY);
    await page.sees("Start one of node-2, node-3.");
    await showsNodes(page, "reachable,unreachable,unreachable");
    await page.sees("Restore the quorum");
    await page.sees("muster serve --config");
    await lacks(page, /systemctl|docker/);
    await checkLook(page, "lost quorum");
    const parts = `[...document.querySelectorAll('[aria-label^="Leader: "] span')].map((part) => part.title).join()`;
    await page.until("the outage in the leader's strip", `/node-3 was the leader.*No contact with a leader$/.test(${parts})`, RECOVERY);
    await lacks(page, new RegExp(`certificate|less than 1 s|${new URL(home).host} (does|is) not`));
    await loseAdvice(page);
}

journey(async (page, chromium) => {
    const [home] = variable("NODES").split(" ");
    const password = variable("PASSWORD");
    await page.logIn(home, "wazuh", password);
    await showsHealth(page, "3 of 3 nodes, tolerates 1 failure");
    await page.click("link", "Cluster");
    await moveLeadership(page);
    await page.click("button", "Remove: node-2");
    await page.sees("This reduces fault tolerance: the cluster tolerates 1 failure now, but with 2 of 2 nodes it has no fault tolerance.");
    await page.sees("All users will be logged out");
    await checkLook(page, "removal of a node");
    await page.click("button", "Cancel");

    const restarting = await Page.open(chromium);
    await restarting.logIn(home, "wazuh", password);
    await visit(restarting, "#/agents/001");

    await request("kill 1");
    await showsHealth(page, "2 of 3 nodes, no fault tolerance");
    await page.sees("Start node-2, and do not stop another node.");
    await readAdvice(page);
    await request("kill 2");
    await readOutage(page, home);
    await checkLook(page, "outage");

    await page.evaluate("document.body.replaceChildren()");
    await page.send("Page.reload");
    await readOutage(page, home);
    await page.click("link", "Overview");
    await loaded(page);
    await page.sees("cannot accept changes or detect new problems");
    await lacks(page, /less than 1 s|data is unavailable|Nothing needs attention/);
    await page.click("link", "Agents");
    await page.until("the stale agents", `document.querySelectorAll("tbody a").length >= 5`);
    await page.sees("The data is stale");
    await page.click("link", "Audit");
    await page.click("button", "Retention");
    await page.click("button", "Save");
    await page.sees("Nothing was changed, because the cluster has no quorum.");

    await restarting.click("button", "Restart");
    await restarting.sees("the cluster has no quorum", RECOVERY);

    const other = await Page.open(chromium);
    await other.go(home);
    await other.sees(OUTAGE);
    await other.sees("You cannot log in without a quorum.");
    await checkLook(other, "login in an outage");

    await request("start 1");
    await other.until("the end of the outage", `document.querySelector(".banner.none") !== null`, RECOVERY);
    await other.logIn(home, "wazuh", password);
    await other.close();
    await showsHealth(page, "2 of 3 nodes, no fault tolerance");
    await restarting.sees("Dry run:");
    await lacks(restarting, /no quorum/i);
    await restarting.close();
    await page.sees("Nothing was changed. The cluster is available again");
    await page.click("button", "Save");
    await page.sees("Audit records are kept for 90 days");
    await lacks(page, /data is stale/);

    await page.click("link", "Overview");
    await page.until("the legend of the marks", `/Node failure|No leader \\(shaded band/.test(document.querySelector(".history").innerText)`, RECOVERY);

    await visit(page, "#/cluster");
    await page.click("button", "Remove: node-3");
    await page.type("Type node-3 to confirm", "node-3");
    await page.click("button", "Remove");
    await page.sees("You have been logged out.");
    await page.type("Password", password);
    await page.click("button", "Log in");
    await showsHealth(page, "2 of 2 nodes, no fault tolerance");
});
