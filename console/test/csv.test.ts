import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { cell, line } from "../src/lib/csv";

test("cells with separators, quotes and line breaks are quoted", () => {
    equal(line(["a", "b,c", 'd"e', "f\ng", " h"]), 'a,"b,c","d""e","f\ng"," h"\r\n');
});

test("no name of an agent becomes a formula", () => {
    const names = ["=1+1", "+1", "@SUM(A1)", "-cmd|' /C calc'!A0", "\t=1", "\r=1"];
    deepEqual(names.map((name) => cell(name).replace(/^"/, "")[0]), names.map(() => "'"));
    deepEqual(["-5", "-1.5", "web-01", "10.0.0.1"].map(cell), ["-5", "-1.5", "web-01", "10.0.0.1"]);
});

test("other separators cannot start a formula", () => {
    deepEqual([";=2+2", "a; @b\t+c\n-d", 'a;"=1', "a;b"].map(cell), [`";'=2+2"`, `"a;' @b\t'+c\n'-d"`, `"a;'""=1"`, '"a;b"']);
});
