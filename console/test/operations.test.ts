import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import { methodAndPath } from "../src/api/operations";

test("path parameters are percent-encoded", () => {
    const request = methodAndPath("PUT /v1/groups/{group_id}/files/{path}", { group_id: "a/b?$&", path: "agent.conf" });
    deepEqual(request, { method: "PUT", path: "/v1/groups/a%2Fb%3F%24%26/files/agent.conf" });
});
