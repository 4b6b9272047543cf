import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { local, zone } from "../src/lib/time";

test("a time has the offset of its zone", () => {
    deepEqual([0, -120, 210, -345].map((behind) => zone({ getTimezoneOffset: () => behind })), ["UTC", "UTC+2", "UTC-3:30", "UTC+5:45"]);
    const at = "2027-01-15T08:00:00Z";
    equal(local(at).split(" ")[2], zone(new Date(at)));
});
