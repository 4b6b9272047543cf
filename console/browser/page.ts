/** A tab, used as a person uses it: by the text on the page, the mouse and the keyboard. */

import { writeFileSync } from "node:fs";
import type { Chromium } from "./chromium";

interface Place {
    x: number;
    y: number;
}

interface Target {
    targetId: string;
    type: string;
    url: string;
    browserContextId: string;
}

/** Time until something must be on the page. */
const TIMEOUT = 20_000;

/** Elements that a person can use, by their role in a test. */
const KINDS = {
    link: "a",
    button: "button",
    field: "input, textarea, select",
    any: "a, button, input, select, textarea, summary",
};

export class Page {
    /** Errors in the console of the browser. */
    readonly errors: string[] = [];
    /** Addresses of all requests. */
    readonly requests: string[] = [];

    private constructor(private readonly chromium: Chromium, private readonly session: string, private readonly context: string) {
        chromium.listen(session, (method, params) => this.event(method, params));
    }

    /** Opens a tab in a browser of its own. Tabs of one browser share its login, and its few connections to a node. */
    static async open(chromium: Chromium): Promise<Page> {
        const { browserContextId } = await chromium.send("Target.createBrowserContext");
        const { targetId } = await chromium.send("Target.createTarget", { url: "about:blank", browserContextId });
        return Page.attach(chromium, String(targetId), String(browserContextId));
    }

    private static async attach(chromium: Chromium, targetId: string, context: string): Promise<Page> {
        const { sessionId } = await chromium.send("Target.attachToTarget", { targetId, flatten: true });
        const page = new Page(chromium, String(sessionId), context);
        for (const domain of ["Page", "Runtime", "Log", "Network"]) await page.send(`${domain}.enable`);
        // The nodes of a test have certificates of their own.
        await page.send("Security.setIgnoreCertificateErrors", { ignore: true });
        return page;
    }

    /** Waits until `find` returns something for the tabs of this browser. */
    private async untilTabs<T>(what: string, find: (tabs: Target[]) => T | undefined | false): Promise<T> {
        const end = Date.now() + TIMEOUT;
        for (;;) {
            const targets = (await this.chromium.send("Target.getTargets")).targetInfos as Target[];
            const tabs = targets.filter(({ type, browserContextId }) => type === "page" && browserContextId === this.context);
            const found = find(tabs);
            if (found) return found;
            if (Date.now() > end) throw new Error(`missing: ${what}\nthe tabs show: ${tabs.map(({ url }) => url).join(", ")}`);
            await new Promise((resolve) => setTimeout(resolve, 30));
        }
    }

    /** Waits for a tab that this one has opened, at an address with this beginning. */
    async otherTab(address: string): Promise<Page> {
        const { targetId } = await this.untilTabs(`a tab at ${address}`, (tabs) => tabs.find(({ url }) => url.startsWith(address)));
        return Page.attach(this.chromium, targetId, this.context);
    }

    /** Waits until all other tabs are closed. */
    async isOnlyTab(): Promise<void> {
        await this.untilTabs("the end of the other tabs", (tabs) => tabs.length === 1);
    }

    async allowClipboard(): Promise<void> {
        await this.chromium.send("Browser.grantPermissions", { browserContextId: this.context, permissions: ["clipboardReadWrite", "clipboardSanitizedWrite"] });
        await this.send("Emulation.setFocusEmulationEnabled", { enabled: true });
    }

    async close(): Promise<void> {
        await this.chromium.send("Target.disposeBrowserContext", { browserContextId: this.context });
    }

    send(method: string, params: Record<string, unknown> = {}): Promise<Record<string, unknown>> {
        return this.chromium.send(method, params, this.session);
    }

    private event(method: string, params: Record<string, unknown>): void {
        if (method === "Network.requestWillBeSent") this.requests.push((params.request as { url: string }).url);
        if (method === "Runtime.exceptionThrown") {
            const { text, exception } = params.exceptionDetails as { text: string; exception?: { description?: string } };
            this.errors.push(exception?.description ?? text);
        }
        if (method === "Runtime.consoleAPICalled" && params.type === "error") this.errors.push(JSON.stringify(params.args));
        if (method === "Log.entryAdded") {
            const { level, text, url } = params.entry as { level: string; text: string; url?: string };
            if (level === "error") this.errors.push(`${text} ${url ?? ""}`);
        }
        if (method === "Page.javascriptDialogOpening") void this.send("Page.handleJavaScriptDialog", { accept: true });
    }

    async size(width: number, height: number, scheme: "light" | "dark" = "light"): Promise<void> {
        const mobile = width < 600;
        await this.send("Emulation.setDeviceMetricsOverride", { width, height, deviceScaleFactor: 1, mobile });
        await this.send("Emulation.setEmulatedMedia", { features: [{ name: "prefers-color-scheme", value: scheme }] });
    }

    async go(url: string): Promise<void> {
        await this.send("Page.navigate", { url });
    }

    /** Returns the value of an expression in the page. */
    async evaluate<T>(expression: string): Promise<T> {
        const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, returnByValue: true, awaitPromise: true });
        if (exceptionDetails) throw new Error(`${expression}: ${JSON.stringify(exceptionDetails)}`);
        return (result as { value: T }).value;
    }

    /** Waits until an expression is true, and returns its value. */
    async until<T>(what: string, expression: string, timeout = TIMEOUT): Promise<T> {
        const end = Date.now() + timeout;
        for (;;) {
            const value = await this.evaluate<T>(expression).catch(() => undefined);
            if (value) return value;
            if (Date.now() > end) {
                const text = await this.evaluate<string>("document.body.innerText").catch(() => "");
                throw new Error(`missing: ${what}\nproblems: ${this.errors.join("\n")}\nthe page shows:\n${text}`);
            }
            await new Promise((resolve) => setTimeout(resolve, 30));
        }
    }

    /** Waits for a text on the page. */
    async sees(text: string, timeout = TIMEOUT): Promise<void> {
        await this.until(`the text "${text}"`, `document.body.innerText.includes(${JSON.stringify(text)})`, timeout);
    }

    /** Waits for an element with this name, and returns its centre. It must not be covered. */
    private find(kind: keyof typeof KINDS, name: string): Promise<Place> {
        const search = `(() => {
            const name = ${JSON.stringify(name)};
            const names = (e) => [e.getAttribute("aria-label"), e.placeholder, e.tagName === "SELECT" ? "" : e.innerText, e.labels?.[0]?.innerText];
            const matches = (e) => names(e).some((text) => text && (text.trim() === name || text.trim().startsWith(name + "\\n")));
            const open = [...document.querySelectorAll("dialog[open]")].pop() ?? document;
            const found = [...open.querySelectorAll(${JSON.stringify(KINDS[kind])})].find((e) => matches(e) && !e.disabled);
            if (!found) return null;
            found.scrollIntoView({ block: "nearest", inline: "nearest" });
            const box = found.getBoundingClientRect();
            const place = { x: box.x + box.width / 2, y: box.y + box.height / 2 };
            const top = document.elementFromPoint(place.x, place.y);
            window.isAimedAt = (target) => target === top || found.contains(target);
            return top && (found.contains(top) || top.contains(found)) ? place : null;
        })()`;
        return this.until<Place>(`the ${kind} "${name}"`, search);
    }

    /** Clicks on an element. A response may move it just before the click. This click then has no effect, and is repeated. */
    async click(kind: keyof typeof KINDS, name: string): Promise<void> {
        const end = Date.now() + TIMEOUT;
        while (await this.misses(await this.find(kind, name))) {
            if (Date.now() > end) throw new Error(`the ${kind} "${name}" moves before each click`);
        }
    }

    /** Clicks on the element that was found last. Returns whether it got no click. A disabled button in its place sends no event. */
    private async misses({ x, y }: Place): Promise<boolean> {
        await this.evaluate(`(() => {
            const guard = (window.clickGuard = { hasMissed: true, aborter: new AbortController() });
            addEventListener("click", (event) => {
                guard.hasMissed = !isAimedAt(event.target);
                if (guard.hasMissed) {
                    event.preventDefault();
                    event.stopImmediatePropagation();
                }
            }, { capture: true, once: true, signal: guard.aborter.signal });
        })()`);
        for (const type of ["mouseMoved", "mousePressed", "mouseReleased"]) {
            await this.send("Input.dispatchMouseEvent", { type, x, y, button: type === "mouseMoved" ? "none" : "left", clickCount: 1 });
        }
        // A click that loads another document leaves no guard.
        return this.evaluate<boolean>("(clickGuard.aborter.abort(), clickGuard.hasMissed)").catch(() => false);
    }

    /** Presses the key of a character. */
    async press(character: string): Promise<void> {
        await this.send("Input.dispatchKeyEvent", { type: "keyDown", key: character, text: character });
        await this.send("Input.dispatchKeyEvent", { type: "keyUp", key: character });
    }

    /** Presses a key that writes nothing, such as `Enter`. */
    async key(key: string, held: { control?: boolean } = {}): Promise<void> {
        for (const type of ["keyDown", "keyUp"]) await this.send("Input.dispatchKeyEvent", { type, key, modifiers: held.control ? 2 : 0 });
    }

    /** Replaces the text of a field. */
    async type(field: string, text: string): Promise<void> {
        await this.click("field", field);
        await this.until(`the focus in "${field}"`, "/^(input|textarea)$/i.test(document.activeElement.tagName)");
        await this.evaluate("document.activeElement.select()");
        await this.send("Input.insertText", { text });
        await this.until(`the text in "${field}"`, `document.activeElement.value === ${JSON.stringify(text)}`);
    }

    /** Chooses an option of a list. */
    async choose(field: string, value: string): Promise<void> {
        await this.find("field", field);
        await this.until(`the option ${value}`, `(() => {
            const open = [...document.querySelectorAll("dialog[open]")].pop() ?? document;
            const select = [...open.querySelectorAll("select")].find((e) => [e.getAttribute("aria-label"), e.labels?.[0]?.innerText.split("\\n")[0]].includes(${JSON.stringify(field)}));
            if (![...select.options].some((option) => option.value === ${JSON.stringify(value)})) return false;
            select.value = ${JSON.stringify(value)};
            select.dispatchEvent(new Event("change", { bubbles: true }));
            return true;
        })()`);
    }

    async screenshot(path: string): Promise<void> {
        const { data } = await this.send("Page.captureScreenshot", { format: "png" });
        writeFileSync(path, Uint8Array.from(atob(String(data)), (character) => character.charCodeAt(0)));
    }

    async logIn(url: string, user: string, password: string): Promise<void> {
        await this.go(url);
        await this.type("User", user);
        await this.type("Password", password);
        await this.click("button", "Log in");
        await this.sees("Overview");
    }
}
