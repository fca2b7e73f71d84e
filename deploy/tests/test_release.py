"""A release is packaged twice from the binary under test; then each of its files is used as docs/install.md says."""

import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

import yaml
from programs import ROOT, TAKT, TOOLS, TRACE, curl, eventually, own_address, run, send_span, started

VERSION = run(TAKT, "--version").split()[1]
CHART = f"takt-{VERSION}.tgz"
# What the tarball and the package both have, below their prefix.
FURNITURE = [
    "share/man/man1/takt.1.gz",
    "share/man/man1/takt-serve.1.gz",
    "share/bash-completion/completions/takt",
    "share/zsh/vendor-completions/_takt",
    "share/fish/vendor_completions.d/takt.fish",
    "share/takt/prometheus/alerts.yaml",
    "share/takt/grafana/provisioning/dashboards/operations/takt.json",
    "share/doc/takt/docs/runbooks.md",
]
WORK = Path()


def setUpModule():
    global WORK
    WORK = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    run("strip", "-o", WORK / "takt", TAKT)
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", WORK / "key")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(package, ["release", "again"], [0o022, 0o077], ["UTC", "Asia/Tokyo"]))


def package(name: str, umask: int, zone: str):
    hurry = {"ZSTD_CLEVEL": "1", "ZIP_LEVEL": "0"}
    environment = os.environ | hurry | {"TZ": zone, "PATH": f"{os.environ['PATH']}:{TOOLS}/python/bin"}
    run(ROOT / "deploy/release/package", WORK / "takt", WORK / name, WORK / "key", env=environment, umask=umask)


def released(pattern: str) -> Path:
    (file,) = (WORK / "release").glob(pattern)
    return file


def documented(heading: str) -> list[str]:
    """The shell blocks of docs/install.md from that heading on."""
    page = (ROOT / "docs/install.md").read_text().partition(f"## {heading}\n")[2]
    return re.findall(r"```sh\n(.*?)```", page, re.DOTALL)


class Case(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def assert_furnished(self, prefix: Path):
        self.assertEqual(run(prefix / "bin/takt", "--version"), f"takt {VERSION}\n")
        for file in FURNITURE:
            self.assertGreater((prefix / file).stat().st_size, 100, file)


class Files(Case):
    def test_the_same_binary_gives_the_same_bytes(self):
        for name in ["SHA256SUMS", "SHA256SUMS.sig"]:
            self.assertEqual(released(name).read_text(), (WORK / "again" / name).read_text())

    def test_no_file_tells_the_time_at_which_it_was_packaged(self):
        # Two runs at once may be in the same second.
        committed = int(os.environ.get("SOURCE_DATE_EPOCH") or run("git", "-C", ROOT, "log", "-1", "--format=%ct"))
        with tarfile.open(released(CHART)) as chart:
            self.assertEqual({member.mtime for member in chart}, {committed})
        with released("*.deb").open("rb") as deb:
            self.assertEqual(int(deb.read(36)[24:]), committed)

    def test_the_documented_verification_accepts_the_release_and_nothing_else(self):
        commands = documented("Verify")[0]
        files = sorted(file.name for file in (WORK / "release").iterdir())
        self.assertEqual(
            sorted([*released("SHA256SUMS").read_text().split()[1::2], "SHA256SUMS", "SHA256SUMS.sig"]), files
        )
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.scratch / "stranger")

        def verify(key=WORK / "key.pub", changed=None):
            directory = Path(tempfile.mkdtemp(dir=self.scratch))
            (directory / "release.pub").symlink_to(key)
            # As for somebody who has fetched only some of the files.
            for file in map(released, ["SHA256SUMS", "SHA256SUMS.sig", CHART] if changed else files):
                if changed and file.match(changed):
                    (directory / file.name).write_bytes(file.read_bytes() + b"\n")
                else:
                    (directory / file.name).symlink_to(file)
            run("bash", "-c", commands, cwd=directory)

        verify()
        self.assertRaisesRegex(AssertionError, "Could not verify", verify, key=self.scratch / "stranger.pub")
        self.assertRaisesRegex(AssertionError, "incorrect signature", verify, changed="SHA256SUMS")
        self.assertRaisesRegex(AssertionError, "did NOT match", verify, changed=CHART)

    def test_the_tarball_is_installed_as_documented(self):
        root, commands = self.scratch, "".join(documented("The tarball")[:2])
        for directory in ("usr/local", "etc/systemd/system"):
            (root / directory).mkdir(parents=True)
        commands = re.sub(r" (/usr/local|/etc)\b", rf" {root}\1", commands.replace("sudo ", ""))
        commands = commands.replace("systemd-sysusers", f"systemd-sysusers --root={root}")
        commands = commands.replace("amd64", run("dpkg", "--print-architecture").strip())
        path = {"PATH": f"{root}/usr/local/bin:{os.environ['PATH']}"}
        run("bash", "-eo", "pipefail", "-c", commands, cwd=WORK / "release", env=path)
        self.assert_furnished(root / "usr/local")
        run(TAKT, "check-config", "--config", root / "etc/takt/takt.yaml")
        self.assertRegex((root / "etc/passwd").read_text(), "(?m)^takt:")
        self.assertIn("\nExecStart=/usr/local/bin/takt serve", (root / "etc/systemd/system/takt.service").read_text())

    def test_each_sdk_is_of_this_version_and_has_its_code_and_the_licence(self):
        for name, code in {
            f"takt_admin-{VERSION}-py3-none-any.whl": "takt/admin/v1/tenants_pb2.py",
            f"takt_admin-{VERSION}.tar.gz": "src/takt/admin/v1/tenants_pb2.py",
            f"takt-admin-{VERSION}.tgz": "dist/index.js",
            f"takt-admin-{VERSION}.crate": "src/gen/impls.rs",
            f"takt-go-{VERSION}.tar.gz": "sdk-clients/go/go.mod",
        }.items():
            with self.subTest(name):
                directory = self.scratch / name
                packed = {"format": "zip"} if name.endswith(".whl") else {"format": "gztar", "filter": "data"}
                shutil.unpack_archive(released(name), directory, **packed)
                self.assertTrue(list(directory.rglob(code)))
                licences = [it.read_text() for it in directory.rglob("LICENSE")]
                self.assertEqual(licences, [(ROOT / "LICENSE").read_text()])

    def test_opentofu_takes_the_provider_as_documented(self):
        home = {"HOME": str(self.scratch), "PATH": os.environ["PATH"]}
        run("bash", "-ec", documented("SDKs and the provider")[0], cwd=WORK / "release", env=home)
        (self.scratch / "main.tf").symlink_to(ROOT / "sdk-clients/terraform/example/main.tf")
        for command in ("init", "validate"):
            run(TOOLS / "python/bin/tofu", command, cwd=self.scratch, env=home)

    def test_the_chart_is_of_this_version(self):
        with tarfile.open(released(CHART)) as archive:
            chart = yaml.safe_load(archive.extractfile("takt/Chart.yaml"))
        self.assertEqual((chart["version"], chart["appVersion"]), (VERSION, VERSION))

    def test_the_sbom_has_what_is_shipped_and_not_what_tests_use(self):
        text = released("*.cdx.json").read_text()
        sbom = json.loads(text)
        names = {component.get("purl", "").partition("@")[0] for component in sbom["components"]}
        self.assertLessEqual(
            {"pkg:cargo/tokio", "pkg:cargo/rdkafka-sys", "pkg:npm/react", "pkg:deb/debian/libc6"}, names
        )
        self.assertFalse({"pkg:cargo/proptest", "pkg:cargo/takt-testkit", "pkg:npm/vitest"} & names)
        references = {component["bom-ref"] for component in sbom["components"]}
        self.assertLessEqual(
            {it for edge in sbom["dependencies"] for it in [edge["ref"], *edge["dependsOn"]]}, references
        )
        self.assertNotIn(tempfile.gettempdir() + "/", text)


class Debian(Case):
    def dpkg(self, *arguments) -> str:
        """In the scratch root, which has no other package; the scripts of ours go by DPKG_ROOT."""
        apart = [f"--root={self.scratch}", f"--log={self.scratch}/log", "--force-script-chrootless"]
        return run("dpkg", *apart, "--force-depends", "--force-unsafe-io", *arguments)

    def test_it_is_installed_upgraded_and_purged_and_the_data_stay(self):
        root = self.scratch
        config, data = root / "etc/takt/takt.yaml", root / "var/lib/takt/blocks"
        unit, enabled = (
            root / "lib/systemd/system/takt.service",
            root / "etc/systemd/system/multi-user.target.wants/takt.service",
        )
        (root / "var/lib/dpkg").mkdir(parents=True)

        self.dpkg("--install", released("*.deb"))
        self.assert_furnished(root / "usr")
        self.assertRegex((root / "etc/passwd").read_text(), r"(?m)^takt:x:\d{3}:.*:/var/lib/takt:.*nologin$")
        self.assertTrue(enabled.is_symlink())
        run(TAKT, "check-config", "--config", config)
        # It exits with 0 after a line that it does not understand, but not in silence.
        verify = ["systemd-analyze", "verify", f"--root={root}", "--man=no", "--recursive-errors=no", unit]
        verified = subprocess.run(verify, capture_output=True, text=True, check=False)
        self.assertEqual((verified.returncode, verified.stderr), (0, ""))
        # An exposure of 2.0 at most, of 10.
        run("systemd-analyze", "security", "--offline=yes", "--threshold=20", unit)

        config.write_text("data_dir: /srv/takt\n")
        enabled.unlink()
        data.mkdir(parents=True)
        self.dpkg("--install", released("*.deb"))
        self.assertEqual(config.read_text(), "data_dir: /srv/takt\n")
        self.assertFalse(enabled.is_symlink())

        self.assertIn("kept /var/lib/takt", self.dpkg("--purge", "takt"))
        self.assertEqual(
            [it.exists() for it in (config, unit, root / "usr/bin/takt", data)], [False, False, False, True]
        )

    def test_it_depends_on_the_libraries_of_the_binary(self):
        depends = run("dpkg-deb", "--field", released("*.deb"), "Depends").strip()
        for library in re.findall(r"NEEDED +(\S+)", run("objdump", "--private-headers", WORK / "takt")):
            owner = run("dpkg-query", "--search", f"*-linux-gnu/{library}").partition(":")[0]
            self.assertIn(f"{owner} (>= ", depends)
        run("dpkg-checkbuilddeps", "-I", "-d", depends, "/dev/null")


class Image(Case):
    NAME = f"takt:{VERSION}"
    # Podman's own are more than a machine may be allowed to give.
    LIMITS = ("--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024")

    def setUp(self):
        super().setUp()
        self.store = ["--root", self.scratch / "store", "--runroot", self.scratch / "run", "--storage-driver", "vfs"]
        own = [f"--tmpdir={self.scratch}/podman", "--cgroup-manager=cgroupfs", "--events-backend=none"]
        # runc, since crun refuses machines with both versions of control groups.
        self.podman = ["podman", *self.store, *own, "--runtime=runc"]

    def test_it_has_one_program_and_a_user_who_is_not_root(self):
        with tarfile.open(released("*.image.tar")) as archive:
            (manifest,) = json.load(archive.extractfile("manifest.json"))
            config = json.load(archive.extractfile(manifest["Config"]))["config"]
            (layer,) = manifest["Layers"]
            with tarfile.open(fileobj=archive.extractfile(layer)) as contents:
                files = {file.name: file for file in contents}
        self.assertEqual(manifest["RepoTags"], [self.NAME])
        self.assertEqual((config["User"], config["Entrypoint"]), ("65532:65532", ["takt"]))
        self.assertEqual(config["Healthcheck"]["Test"], ["CMD", "takt", "ready"])
        programs = [name for name, file in files.items() if file.isfile() and file.mode & 0o111 and ".so" not in name]
        self.assertEqual(programs, ["usr/bin/takt"])
        self.assertEqual([name for name, file in files.items() if file.uid], ["var/lib/takt"])
        self.assertGreater(files["etc/ssl/certs/ca-certificates.crt"].size, 100_000)
        self.assertLess(sum(file.size for file in files.values()) - files["usr/bin/takt"].size, 15 << 20)

    def test_it_starts_is_healthy_and_gives_a_span_back(self):
        run("buildah", *self.store, "pull", "--quiet", f"docker-archive:{released('*.image.tar')}")
        confined = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--network=none"]
        try:
            run(*self.podman, "run", "--detach", "--name=takt", "--env=TAKT_AUTH=off", *confined, *self.LIMITS, self.NAME)
        except AssertionError:
            refusal = self.why_no_container_starts()
            if not refusal:
                raise
            print(f"\nNOT TRIED: the image in a container; a chroot stands in. {refusal}", file=sys.stderr)
            self.in_a_chroot()
        else:
            self.addCleanup(run, *self.podman, "rm", "--force", "--volumes", "--time=0", "takt")
            self.in_a_container()

    def why_no_container_starts(self) -> str | None:
        """Tells a kernel that refuses from an image that is wrong, by leaving out all that the image says."""
        plain = ["--user=0", "--workdir=/", "--entrypoint=/usr/bin/takt", "--network=none"]
        try:
            run(*self.podman, "run", "--rm", *plain, *self.LIMITS, self.NAME, "--version")
        except AssertionError as refusal:
            return str(refusal)
        return None

    def in_a_container(self):
        with started(*self.podman, "logs", "--follow", "takt", log=self.scratch / "log") as server:
            pid = run(*self.podman, "inspect", "--format={{.State.Pid}}", "takt").strip()
            self.assert_serves(server, "127.0.0.1", ["nsenter", f"--net=/proc/{pid}/ns/net"])
            self.assertRegex(Path(f"/proc/{pid}/status").read_text(), r"Uid:\s+65532\s")
            eventually(lambda: run(*self.podman, "healthcheck", "run", "takt"), server)
            run(*self.podman, "stop", "--time=120", "takt")
            self.assertEqual(run(*self.podman, "inspect", "--format={{.State.ExitCode}}", "takt"), "0\n")

    def in_a_chroot(self):
        # It has this machine's network, so it gets an address of its own.
        address, config = own_address(), self.scratch / "takt.yaml"
        config.write_text((ROOT / "deploy/takt.yaml").read_text().replace("0.0.0.0", address))
        config.chmod(0o644)
        container = run("buildah", *self.store, "from", "--pull-never", self.NAME).strip()
        inside = [
            "buildah",
            *self.store,
            "run",
            "--isolation=chroot",
            "--env=TAKT_AUTH=off",
            f"--volume={config}:/etc/takt/takt.yaml:ro",
            container,
            "takt",
        ]
        with started(*inside, "serve", "--config", "/etc/takt/takt.yaml", log=self.scratch / "log") as server:
            self.assert_serves(server, address)
            run(*inside, "ready", "--endpoint", f"http://{address}:3200")

    def assert_serves(self, server, address: str, through=()):
        eventually(lambda: curl(f"http://{address}:3200/ready", through=through), server)
        send_span(address, through)
        self.assertIn(
            "checkout", eventually(lambda: curl(f"http://{address}:3200/api/traces/{TRACE}", through=through), server)
        )
        self.assertIn("<script", curl(f"http://{address}:3200/console/", through=through))


class CargoInstall(unittest.TestCase):
    def test_the_build_script_builds_the_console_in_a_fresh_checkout(self):
        checkout, out, script = WORK / "checkout", WORK / "out", WORK / "build-script"
        for part in ("web-admin", "sdk-clients/typescript"):
            shutil.copytree(ROOT / part, checkout / part, ignore=shutil.ignore_patterns("node_modules", "dist"))
        out.mkdir()
        crate = checkout / "web-admin/embed"
        environment = os.environ | {"CARGO_MANIFEST_DIR": str(crate), "OUT_DIR": str(out)}
        run("rustc", "--edition=2024", crate / "build.rs", "-o", script, env=environment, cwd=ROOT)

        def has_console(**variables: str) -> bool:
            run(script, env=environment | variables)
            (folder,) = re.findall(r'folder = "(.*?)"', (out / "files.rs").read_text())
            return Path(folder, "index.html.gz").exists()

        self.assertFalse(has_console(TAKT_NO_CONSOLE="1"))
        self.assertFalse(has_console(PATH="/nonexistent"))
        self.assertTrue(has_console())
