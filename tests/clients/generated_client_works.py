"""Generates a client from the OpenAPI document of a node, and restarts the agent web-01 with it.

usage: python3 generated_client_works.py URL TOKEN, in a directory with openapi.json
"""

import importlib
import io
import pkgutil
import subprocess
import sys
from pathlib import Path
from typing import Any


def generate() -> None:
    # The default hooks only format the code.
    Path("generator.yml").write_text("post_hooks: []\n")
    options = ["--path", "openapi.json", "--config", "generator.yml", "--meta", "none"]
    command = [sys.executable, "-m", "openapi_python_client", "generate", *options]
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert ended.returncode == 0, ended.stdout
    # The generator knows neither XML, tar nor OpenMetrics. It must understand everything else.
    assert ended.stdout.count("WARNING") == ended.stdout.count("Unsupported content"), ended.stdout
    sys.path.insert(0, ".")
    for module in pkgutil.walk_packages(["muster_client"], "muster_client."):
        importlib.import_module(module.name)


def generated(name: str) -> Any:
    return importlib.import_module(f"muster_client.{name}")


def use(url: str, token: str) -> None:
    models = generated("models")
    client = generated("client").AuthenticatedClient(url, token=token, verify_ssl=False)

    agents = generated("api.agents.list_agents").sync(client=client, select=["name", "offlineReason"], q="id!=000")
    assert [agent.name for agent in agents.data.affected_items] == ["web-01"], agents

    selector = models.CreateCommandBodySelector(agents=["web-01"])
    body = models.CreateCommandBody(kind=models.CreateCommandBodyKind.RESTART, selector=selector)
    issued = generated("api.v1.create_command").sync(client=client, body=body)
    assert issued.targets == 1, issued
    command = generated("api.v1.get_command").sync(str(issued.command), client=client)
    assert [delivery.name for delivery in command.deliveries] == ["web-01"], command

    file = generated("types").File(payload=io.BytesIO(b"content"))
    written = generated("api.v1.put_group_file").sync_detailed("default", "a.txt", client=client, body=file)
    assert written.status_code == 200, written

    problem = generated("api.v1.get_agent_history").sync("nobody", client=client)
    assert problem.status == 404, problem


if __name__ == "__main__":
    generate()
    use(sys.argv[1], sys.argv[2])
