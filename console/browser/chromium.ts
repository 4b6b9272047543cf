/** Headless Chromium, controlled with the DevTools protocol over a pipe. */

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";

type Params = Record<string, unknown>;
type Listener = (method: string, params: Params) => void;

interface Message {
    id?: number;
    method?: string;
    params?: Params;
    result?: Params;
    error?: { message: string };
    sessionId?: string;
}

/** Time for one command. */
const TIMEOUT = 30_000;

const ARGUMENTS = [
    "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
    "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions", "--no-proxy-server",
    "--disable-default-apps", "--no-default-browser-check", "--hide-scrollbars", "--password-store=basic",
    // The test may reach its own nodes only.
    "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1",
];

export class Chromium {
    private lastId = 0;
    private rest = "";
    private readonly decoder = new TextDecoder();
    private readonly waiting = new Map<number, (message: Message) => void>();
    private readonly listeners = new Map<string, Listener>();
    private readonly profile = mkdtempSync("/tmp/muster-console-");
    private readonly process;
    private readonly ended: Promise<void>;

    constructor(program = process.env.CHROMIUM ?? "chromium") {
        const stdio = ["ignore", "ignore", "ignore", "pipe", "pipe"];
        const env = { ...process.env, HOME: this.profile };
        this.process = spawn(program, [...ARGUMENTS, `--user-data-dir=${this.profile}`], { stdio, env, detached: true });
        this.process.stdio[4]?.on("data", (data) => this.read(data));
        for (const pipe of [3, 4]) this.process.stdio[pipe]?.on("error", () => undefined);
        this.ended = new Promise((resolve) => {
            this.process.on("exit", () => resolve());
            this.process.on("error", () => resolve());
        });
        void this.ended.then(() => {
            for (const respond of this.waiting.values()) respond({ error: { message: `${program} does not run` } });
        });
    }

    /** Sends a command, to a page if it has a session. */
    send(method: string, params: Params = {}, sessionId?: string): Promise<Params> {
        const id = ++this.lastId;
        return new Promise((resolve, reject) => {
            const timer = setTimeout(() => reject(new Error(`${method}: no response in time`)), TIMEOUT);
            this.waiting.set(id, (message) => {
                clearTimeout(timer);
                this.waiting.delete(id);
                if (message.error) reject(new Error(`${method}: ${message.error.message}`));
                else resolve(message.result ?? {});
            });
            this.process.stdio[3]?.write(`${JSON.stringify({ id, method, params, ...(sessionId ? { sessionId } : {}) })}\0`);
        });
    }

    /** Calls `listener` for each event of a page. */
    listen(sessionId: string, listener: Listener): void {
        this.listeners.set(sessionId, listener);
    }

    async close(): Promise<void> {
        // Ends the whole process group. A child of Chromium that still runs would write new files to the profile.
        try {
            if (this.process.pid !== undefined) process.kill(-this.process.pid, "SIGKILL");
        } catch {
            // All its processes have ended.
        }
        await this.ended;
        rmSync(this.profile, { recursive: true, force: true, maxRetries: 10 });
    }

    private read(data: Uint8Array): void {
        const messages = (this.rest + this.decoder.decode(data, { stream: true })).split("\0");
        this.rest = messages.pop() ?? "";
        for (const text of messages) {
            const message = JSON.parse(text) as Message;
            if (message.id !== undefined) this.waiting.get(message.id)?.(message);
            else if (message.method) this.listeners.get(message.sessionId ?? "")?.(message.method, message.params ?? {});
        }
    }
}
