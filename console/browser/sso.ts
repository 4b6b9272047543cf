/** Logins at an identity provider: refused ones, the first one, one after the token has ended, and one without the provider. */

import { checkLook } from "./look";
import type { Page } from "./page";
import { call } from "./pages";
import { journey, request, variable } from "./runner";

const BUTTON = "Log in with Example login";
const WANTED = "#/settings/policies";

/** Responds to the page of the provider. Without a person, the user refuses. */
async function atProvider(page: Page, person?: string): Promise<void> {
    await page.until("the page of the provider", `location.origin === ${JSON.stringify(variable("ISSUER"))} && document.readyState === "complete"`);
    const field = `document.querySelector("input[name=sub]")`;
    const submit = `${field}.value = "${person}"; ${field}.form.requestSubmit()`;
    await page.evaluate(person ? submit : `document.querySelector("[name=action][value=deny]").click()`);
}

async function isAt(page: Page, address: string): Promise<void> {
    await page.until(`the address ${address}`, `location.href === ${JSON.stringify(address)}`);
}

async function refusedLogins(page: Page, home: string): Promise<void> {
    // A login waits in this tab, and the response has another state.
    await page.click("button", BUTTON);
    await page.until("the provider", `location.origin !== "${home}"`);
    await page.go(`${home}/?code=stolen&state=other`);
    await page.sees("This login was started in another tab");
    await isAt(page, `${home}/`);
    if (page.requests.some((address) => address.includes("/sso/finish"))) throw new Error("the page sent a code with another state");

    await page.go(`${home}/${WANTED}`);
    await page.click("button", BUTTON);
    await atProvider(page);
    await page.sees("The identity provider refused the login");
    await isAt(page, `${home}/${WANTED}`);
    await checkLook(page, "login");

    await page.click("button", BUTTON);
    await atProvider(page, "bob");
    await page.until("the reason why bob is refused", `/role/.test(document.querySelector(".login [role=alert]").innerText)`);
}

/** The login ends while a form is open. */
async function logInAgain(page: Page): Promise<void> {
    await page.click("button", "New policy");
    await page.type("Name", "unfinished");
    await call(page, "DELETE", "/v1/token");
    await page.sees("You have been logged out");
    await page.click("button", BUTTON);
    const tab = await page.otherTab(variable("ISSUER"));
    if (await tab.evaluate("window.opener !== null")) throw new Error("the provider can navigate the console");
    await atProvider(tab, "alice");
    await page.until("the form with its text", `!document.querySelector("dialog.lock") && document.querySelector("dialog[open] input").value === "unfinished"`);
    await page.isOnlyTab();
    await page.click("field", "agent:read");
    await page.type("Resources", "agent:id:*");
    await page.click("button", "Create the policy");
    await page.sees("Policy unfinished created.");
}

async function withoutProvider(page: Page, home: string): Promise<void> {
    await request("stop the provider");
    await page.sees("or as an emergency user");
    await page.type("User", "wazuh-wui");
    await page.type("Password", variable("PASSWORD"));
    await page.click("button", "Log in");
    await page.sees("this user is not an emergency user");
    await page.logIn(`${home}/#/settings/users`, "wazuh", variable("PASSWORD"));
    await page.until("a user without a password", `[...document.querySelectorAll("tr")].some((row) => /^sso.alice.*from role mappings/s.test(row.innerText) && !row.innerText.includes("Password"))`);
}

journey(async (page) => {
    const [home] = variable("NODES").split(" ");
    await page.go(home);
    await page.sees("or as an emergency user");
    await refusedLogins(page, home);

    await page.click("button", BUTTON);
    await atProvider(page, "alice");
    await page.sees("sso/alice");
    await isAt(page, `${home}/${WANTED}`);
    await page.until("a tab without the verifier", `!("muster-sso" in sessionStorage)`);

    await logInAgain(page);
    await page.click("button", "Log out");
    await withoutProvider(page, home);
});
