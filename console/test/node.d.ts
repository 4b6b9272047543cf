/** The parts of Node.js that the tests use. */
declare module "node:test" {
    export function test(name: string, run: () => void | Promise<void>): void;
}

declare module "node:assert/strict" {
    export function equal<T>(actual: T, expected: T): void;
    export function deepEqual<T>(actual: T, expected: T): void;
    export function throws(run: () => unknown, expected: RegExp): void;
    export function match(actual: string, expected: RegExp): void;
}

declare module "node:crypto" {
    export const webcrypto: Crypto;
}
