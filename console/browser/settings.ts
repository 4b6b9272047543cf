/** An administrator creates a role and an enrollment token. */

import type { Page } from "./page";

export function hasRow(page: Page, ...texts: string[]): Promise<boolean> {
    const test = `${JSON.stringify(texts)}.every((text) => row.innerText.includes(text))`;
    return page.until(`a row with ${texts.join(" and ")}`, `!document.querySelector("dialog[open]") && [...document.querySelectorAll("tr")].some((row) => ${test})`);
}

async function createRole(page: Page): Promise<void> {
    await page.click("link", "Policies");
    await page.click("button", "New policy");
    await page.type("Name", "restart_web");
    await page.click("field", "agent:restart");
    await page.type("Resources", "agent:group:web");
    await page.click("button", "Create the policy");
    await hasRow(page, "restart_web", "agent:restart");

    await page.click("link", "Roles");
    await hasRow(page, "readonly", "Can change nothing. Cannot view users, roles, policies, role mappings, the audit log");
    await page.click("button", "New role");
    await page.type("Name", "web_operator");
    await page.choose("Add a policy", "agents_read_agents");
    await page.sees("Can view agents.");
    await page.choose("Add a policy", "restart_web");
    await page.sees("restart some");
    await page.click("button", "Create the role");
    await hasRow(page, "web_operator", "Can view agents. Can change agents (restart some).");
}

async function createToken(page: Page): Promise<void> {
    await page.click("link", "Enrollment tokens");
    await page.click("button", "New token");
    await page.type("Maximum uses", "50");
    await page.click("button", "Create the token");
    await page.sees("It will not be shown again.");
    const token = await page.until<string>("the token", `document.querySelector("dialog[open] pre").innerText`);
    await page.click("button", "Done");
    await hasRow(page, "valid", "0 of 50");
    await page.until("a page without the token", `!document.body.textContent.includes(${JSON.stringify(token)})`);
    await page.click("button", "Revoke");
    await page.sees("will stop working");
    await page.click("button", "Revoke the token");
    await hasRow(page, "revoked");
}

export async function manageSettings(page: Page): Promise<void> {
    await page.click("link", "Settings");
    await createRole(page);
    await createToken(page);
}
