/** The parts of Node.js that the browser test uses. */
declare module "node:child_process" {
    interface Pipe {
        write(text: string): void;
        on(event: "data", listen: (data: Uint8Array) => void): void;
        on(event: "error", listen: (error: Error) => void): void;
    }

    interface Child {
        pid?: number;
        stdio: (Pipe | null)[];
        on(event: "exit", listen: (code: number | null) => void): void;
        on(event: "error", listen: (error: Error) => void): void;
    }

    export function execFileSync(program: string, options: { encoding: "utf8" }): string;
    export function spawn(program: string, args: string[], options: { stdio: string[]; env?: Record<string, string | undefined>; detached?: boolean }): Child;
}

declare module "node:fs" {
    export function mkdtempSync(prefix: string): string;
    export function mkdirSync(path: string, options: { recursive: true }): void;
    export function readFileSync(path: string, encoding: "utf8"): string;
    export function rmSync(path: string, options: { recursive: true; force: true; maxRetries?: number }): void;
    export function writeFileSync(path: string, data: string | Uint8Array): void;
}

declare const process: {
    env: Record<string, string | undefined>;
    stdin: { once(event: "data", listen: () => void): void };
    exit(code: number): never;
    kill(pid: number, signal: string): void;
};
