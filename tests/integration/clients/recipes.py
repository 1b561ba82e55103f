"""The receivers that the manual shows, made ready to run.

Each is the page's own text, but for the line that does an event's work. That line writes the body to received/NUMBER,
or fails if the file failing/NUMBER exists. Where the framework has an error for "not found", it fails with that.
"""

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests import ROOT
from tests.project.readme.blocks import read_blocks

NODE_WORK = """
import { existsSync, writeFileSync } from "node:fs";
async function work(no, body) {
  if (existsSync(`failing/${no}`)) throw Object.assign(new Error("no such order"), { status: 404, statusCode: 404 });
  writeFileSync(`received/${no}`, body);
}
"""
PYTHON_WORK = """
import json, pathlib, sys
def work(no, body):
    if pathlib.Path("failing", no).exists():
        for module, name in ("django.http", "Http404"), ("fastapi", "HTTPException"), ("flask", "abort"):
            if module in sys.modules:
                raise getattr(sys.modules[module], name)(404)
        raise LookupError("no such order")
    pathlib.Path("received", no).write_bytes(body)
"""
DJANGO_PROJECT = """
from billing_settings import *
SECRET_KEY, ROOT_URLCONF = "test", "billing_urls"
MIDDLEWARE = ["django.middleware.common.CommonMiddleware", "django.middleware.csrf.CsrfViewMiddleware"]
"""
JAVA_WORK = """
package shop;
import java.nio.file.*;
public class Reminders {
    public static void work(String no, byte[] body) throws java.io.IOException {
        if (Files.exists(Path.of("failing", no))) throw new IllegalStateException("no such order");
        Files.write(Path.of("received", no), body);
    }
}
"""
# Many services answer every exception with 200 and an error code in the body, as this one does.
SPRING_APPLICATION = """
package shop;
import org.springframework.web.bind.annotation.*;
@org.springframework.boot.autoconfigure.EnableAutoConfiguration
@RestControllerAdvice
public class Application {
    @ExceptionHandler String wrap(Exception error) { return "code 500"; }
    public static void main(String[] args) {
        Class<?>[] beans = {Application.class, Webhook.class, Reminders.class};
        org.springframework.boot.SpringApplication.run(beans, args);
    }
}
"""
GO_MAIN = """
package main
import ("context"; "database/sql"; "net/http"; "os"; "strings"; "waybill")
func storeInvoices(_ context.Context, _ *sql.DB, events []waybill.ReceivedEvent) error {
    for _, event := range events {
        if _, err := os.Stat("failing/" + event.No); err == nil { return sql.ErrNoRows }
        if err := os.WriteFile("received/"+event.No, event.Body, 0o600); err != nil { return err }
    }
    return nil
}
func main() {
    secrets, _ := os.ReadFile("webhook.secret")
    panic(http.ListenAndServe(os.Args[1], billing(nil, strings.Fields(string(secrets)))))
}
"""


@dataclass(frozen=True)
class Recipe:
    command: list[str]
    modes: tuple[str, ...] = ("binary", "structured", "batch")
    is_json_only: bool = False
    reads_gzip: bool = False


def write(name: str, text: str) -> None:
    Path(name).write_text(text, encoding="utf-8")


def replace_work(name: str, start: str, line: str, definitions: str = "") -> None:
    text, count = re.subn(re.escape(start) + ".*", line, Path(name).read_text(encoding="utf-8"))
    assert count == 1, f"the page's {name} has {count} lines with {start}"
    write(name, definitions + text)


def node(work: Path, _port: str) -> dict[str, Recipe]:
    Path("node_modules").symlink_to(work / "node_modules")
    write("package.json", '{"type":"module"}')
    for name, values in ("handle", "event.no, event.body"), ("receiver-sdks", "event.id, JSON.stringify(event.data)"):
        replace_work(f"{name}.js", 'console.log("received"', f"await work({values});", NODE_WORK)
    return {"http": Recipe(["node", "receiver.js"]),
            "express": Recipe(["node", "receiver-express.js"], reads_gzip=True),
            "fastify": Recipe(["node", "receiver-fastify.js"]),
            "sdks": Recipe(["node", "receiver-sdks.js"], is_json_only=True)}


def python(work: Path, port: str) -> dict[str, Recipe]:
    replace_work("handling.py", 'print("received"', "work(event.no, event.body)", PYTHON_WORK)
    replace_work("billing_sdks.py", 'print("received"',
                 'work(event.get_id(), json.dumps(event.get_data(), separators=",:").encode())', PYTHON_WORK)
    write("project.py", DJANGO_PROJECT)
    run = [str(work / "venv/bin/python"), "-m"]
    return {"http": Recipe([*run, "billing"]),
            "django": Recipe([*run, "django", "runserver", "--settings=project", "--noreload", f"127.0.0.1:{port}"]),
            "flask": Recipe([*run, "flask", "--app=billing_flask", "run", "--host=127.0.0.1", f"--port={port}"]),
            "fastapi": Recipe([*run, "uvicorn", "billing_fastapi:app", "--host=127.0.0.1", f"--port={port}"]),
            "sdks": Recipe([*run, "billing_sdks"], ("binary", "structured"), is_json_only=True)}


def java(work: Path, port: str) -> dict[str, Recipe]:
    jars = [Path(line) for line in (work / "boot3").read_text(encoding="utf-8").splitlines()]
    # With these on the class path, Spring Boot would ask for a database.
    kept = [jar for jar in jars if not re.search("jdbc|jpa|orm-|mybatis|data-|datasource|actuator", jar.name)]
    path = ["-cp", ":".join(map(str, [".", *work.glob("release/waybill-[0-9]*.jar"), *kept]))]
    replace_work("Webhook.java", "reminders.onOrderCreated(", "Reminders.work(event.eventNo(), event.body());")
    replace_work("Sdks.java", 'System.out.println("received',
                 "shop.Reminders.work(event.getId(), event.getData().toBytes());")
    write("Reminders.java", JAVA_WORK)
    write("Application.java", SPRING_APPLICATION)
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", ".", *path,
                    "Application.java", "Reminders.java", "Webhook.java", "Sdks.java"], check=True)
    run = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", f"-Djava.io.tmpdir={Path.cwd()}"]
    spring = ["shop.Application", "--server.address=127.0.0.1", f"--server.port={port}"]
    return {"spring": Recipe([*run, *path, *spring]),
            "sdks": Recipe([*run, *path, "Sdks"], ("binary",), is_json_only=True)}


def go(_work: Path, port: str) -> dict[str, Recipe]:
    write("go.mod", f'module shop\ngo 1.19\nrequire waybill v0.0.0\nreplace waybill => "{ROOT}/tools/clients/go"\n')
    write("main.go", GO_MAIN)
    subprocess.run(["go", "build", "-o", "receiver", "main.go", "billing.go"], check=True)
    return {"http": Recipe(["./receiver", f"127.0.0.1:{port}"])}


def prepare(language: str, work: Path, port: str) -> dict[str, Recipe]:
    """Writes the files of the language's page into the current directory. Every receiver listens on `port`."""
    for block in read_blocks(ROOT / f"docs/start/{language}.md"):
        if block.file:
            write(Path(block.file).name, re.sub(r"\b900[01]\b", port, block.text))
    return {"node": node, "python": python, "java": java, "go": go}[language](work, port)
