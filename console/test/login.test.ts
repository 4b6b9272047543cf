import { deepEqual, equal } from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { test } from "node:test";
import { actionsInWords, permissionOf } from "../src/lib/settings/api_keys";
import { belongsTo, challengeOf, codeOf, isResponse, newVerifier } from "../src/lib/sso";

Object.defineProperty(globalThis, "crypto", { value: webcrypto });

test("the challenge matches the example of RFC 7636", async () => {
    equal(await challengeOf("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"), "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    equal(/^[\w-]{43}$/.test(newVerifier()), true);
    equal(new Set([newVerifier(), newVerifier()]).size, 2);
});

test("a response has a code, or names its error", () => {
    const result = (query: string) => {
        try {
            return codeOf(new URLSearchParams(query));
        } catch (error) {
            return (error as Error).message;
        }
    };
    equal(result("code=a%2Bb&state=s"), "a+b");
    equal(result("error=access_denied&error_description=Not+assigned&code=a&state=s"), "The identity provider refused the login: Not assigned (access_denied)");
    equal(result("state=s"), "The identity provider did not return an authorization code. Log in again.");
    equal(result("error=&error_description=Call+us&code=a"), "The identity provider refused the login, or you cancelled it.");
    equal(isResponse(new URLSearchParams("utm_source=mail")), false);
});

test("only a refusal may lack the state", () => {
    const queries = ["code=a&state=own", "error=e", "code=a", "code=a&state=other", "error=e&state=other"];
    deepEqual(queries.map((query) => belongsTo(new URLSearchParams(query), "own")), [true, true, false, false, false]);
});

test("a key gets only the visible choices of the form", () => {
    deepEqual(permissionOf("chosen", ["agent:read"], " agent:group:web, agent:id:001 "), { actions: ["agent:read"], resources: ["agent:group:web", "agent:id:001"] });
    deepEqual(permissionOf("*:read", ["agent:delete"], "agent:group:web"), { actions: ["*:read"], resources: [] });
});

test("words for a pattern hide no other action", () => {
    equal(actionsInWords(["*:read"]), "all read actions");
    equal(actionsInWords(["*:read", "agent:delete"]), "*:read, agent:delete");
});
