import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { after, equals, toQuery, withoutManager } from "../src/lib/query";

test("filters become one query, with fields of the API", () => {
    equal(toQuery({}), "");
    equal(toQuery({ status: "active", node: "node-1", os: "ubuntu" }), "status=active;node_name=node-1;os.platform=ubuntu");
    equal(toQuery({ files: "not synced", version: "Wazuh v4.9.0" }), "version=Wazuh v4.9.0;group_config_status=not synced");
});

test("filters do not change a custom condition with OR", () => {
    equal(toQuery({ q: "id=1,id=2" }), "id=1,id=2");
    equal(toQuery({ group: "web", q: "id=1,id=2" }), "group=web;(id=1,id=2)");
    equal(toQuery({ group: "web", q: " lastKeepAlive>1d " }), "group=web;lastKeepAlive>1d");
});

test("filter values cannot change the query's structure", () => {
    const conditions = ["Größe 2", "Pop!_OS", "a`b", "all", "null"].map((value) => equals("f", value));
    deepEqual(conditions, ["f=Größe 2", "f=`Pop!_OS`", "f=`a``b`", "f=`all`", "f=`null`"]);
    equal(toQuery({ group: "web;id!=000", status: "active" }), "status=active;group=`web;id!=000`");
});

test("values of one filter are alternatives", () => {
    equal(toQuery({ status: "active,pending", group: "web" }), "(status=active,status=pending);group=web");
    equal(toQuery({ label: "env=prod\nsite\nenv=a,b" }), "(labels=`env=prod`,labels=`env=a,b`);labels=site");
    equal(toQuery({ q: "id>5\nid=1,id=9" }), "id>5;(id=1,id=9)");
});

test("no condition matches agent 000", () => {
    equal(withoutManager(""), "id!=000");
    equal(withoutManager("group=web"), "id!=000;group=web");
    equal(withoutManager("id=1,id=2"), "id!=000;(id=1,id=2)");
    equal(withoutManager("name=`(`,id=0"), "id!=000;(name=`(`,id=0)");
});

test("the next page starts after the last agent", () => {
    equal(after("017", ""), "id>017");
    equal(after("017", "id=1,id=2"), "id>017;(id=1,id=2)");
    equal(withoutManager(after("017", "id=1,id=2")), "id!=000;(id>017;(id=1,id=2))");
});
