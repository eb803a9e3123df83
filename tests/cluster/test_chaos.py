"""The short form of scripts/chaos: one fault of each kind that only namespaces, loop disks and shifted clocks make.

tests/cluster/test_faults.py has those that need no more than processes.
"""

import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from chaos import disks, network, shim
from chaos.world import World
from support import s3_server
from support.nodes import Node
from support.programs import eventually
from support.sqs import Client, ServiceError

ROOT = Path(__file__).resolve().parents[2]
# The script reports each fault and each check. Its total duration depends on the machine.
SILENCE_TIMEOUT_S = 300
# Ends a run that keeps printing but never finishes.
TOTAL_TIMEOUT_S = 4 * SILENCE_TIMEOUT_S
CLEANUP_TIMEOUT_S = 90


def chaos(directory, *words):
    """Runs scripts/chaos and gives what it said; it must have found every promise kept."""
    command = [sys.executable, str(ROOT / "scripts/chaos"), "--dir", str(directory), "--no-pictures"]
    command += ["--cellar-mb", "8", *words]
    if "--loopback" not in words:
        # A mount namespace that another test creates would hold the disks, so that a power cut would need to copy their images.
        command = ["unshare", "--mount", *command]
    # Not a pipe, which a surviving child process could hold open.
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
        try:
            finished = exits_before_silence(process, log)
        finally:
            stop(process, directory)
        log.seek(0)
        output = log.read()
    print(output)
    assert finished, f"no output for {SILENCE_TIMEOUT_S} s, or still running after {TOTAL_TIMEOUT_S} s:\n{output}"
    assert process.returncode == 0, output
    return output


def exits_within(process, timeout_s):
    with suppress(subprocess.TimeoutExpired):
        process.wait(timeout_s)
    return process.returncode is not None


def exits_before_silence(process, log):
    """Waits for the process as long as its log grows, up to TOTAL_TIMEOUT_S."""
    size = 0
    for _ in range(TOTAL_TIMEOUT_S // SILENCE_TIMEOUT_S):
        if exits_within(process, SILENCE_TIMEOUT_S):
            return True
        previous, size = size, os.fstat(log.fileno()).st_size
        if size == previous:
            break
    return False


def stop(process, directory):
    """Stops scripts/chaos if it is running. On SIGTERM, it removes its own nodes, mounts and namespaces."""
    process.terminate()
    if not exits_within(process, CLEANUP_TIMEOUT_S):
        process.kill()
        process.wait()
        if os.geteuid() == 0:
            network.sweep()
            disks.sweep(directory)


def skip_without_root(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("NO CHAOS WITH NAMESPACES: not root")
    if why := network.why_not():
        pytest.skip(f"NO CHAOS WITH NAMESPACES: {why}")
    if why := disks.why_not(tmp_path):
        pytest.skip(f"NO CHAOS WITH DISKS: {why}")


def test_cuts_loss_power_and_damage_break_no_promise(tmp_path):
    skip_without_root(tmp_path)
    kinds = "split-leader,loss,clock-leap,flip-log,power-all"
    said = chaos(tmp_path, "--even", "--faults", "5", "--seed", "7", "--only", kinds)
    assert "LEFT OUT" not in said
    assert "5 faults, every promise kept" in said


@pytest.mark.slow
def test_snapshots_duplicates_and_mixed_versions_lose_nothing(tmp_path, last_binary, monkeypatch):
    skip_without_root(tmp_path)
    monkeypatch.setenv("LEVADA_BIN_OLD", str(last_binary))
    kinds = "snapshots,truncate-log,misdirect-log,half-bridge,upgrade"
    output = chaos(tmp_path, "--partitions", "5", "--think-ms", "100", "--even", "--faults", "7", "--seed", "1", "--only", kinds)
    assert "LEFT OUT" not in output and "7 faults, every promise kept" in output


@pytest.mark.slow
def test_maintenance_and_a_restored_backup_lose_nothing(tmp_path):
    skip_without_root(tmp_path)
    load = ("--buckets", "--hosted", "--partitions", "5", "--think-ms", "100")
    output = chaos(tmp_path, *load, "--even", "--faults", "4", "--seed", "1", "--only", "restart,drain,disk-low,restore")
    assert "backup: 0 violations" in output


def test_power_that_is_cut_takes_what_was_not_synced(tmp_path):
    skip_without_root(tmp_path)
    with disks.Disk(tmp_path / "disk", 64 << 20) as disk:
        synced, lost = disk.path / "synced", disk.path / "lost"
        with open(synced, "wb") as file:
            file.write(b"a" * 10_000)
            file.flush()
            os.fsync(file.fileno())
            os.sync()
            file.write(b"b" * 10_000)
        lost.write_bytes(b"c")
        disk.cut_power()
        with pytest.raises(OSError):
            (disk.path / "too late").write_bytes(b"d")
        disk.restore_power()
        assert synced.read_bytes() == b"a" * 10_000
        assert not lost.exists()


def test_pause_waits_until_the_process_has_stopped(tmp_path):
    """Otherwise, a node on a busy machine can still see the I/O errors of a simulated power loss."""
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    # posix_spawn blocks signals until its child has opened the FIFO.
    program = f"import os; print(flush=True); os.posix_spawn('/bin/true', ['true'], {{}}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, '{fifo}', 0, 0)]); input()"
    node = Node(tmp_path, http_port=0)
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node.process:
        node.process.stdout.readline()
        eventually(lambda: node.thread_states() == ["D"])
        threading.Timer(0.3, fifo.write_text, [""]).start()
        node.pause()
        states = node.thread_states()
        node.kill()
    assert states == ["T"]


def test_a_disk_that_another_mount_namespace_holds_recovers_from_a_power_cut(tmp_path):
    skip_without_root(tmp_path)
    holder = ["unshare", "--mount", "--propagation", "private", "sh", "-c", "echo; exec cat"]
    with (
        disks.Disk(tmp_path / "disk", 64 << 20) as disk,
        subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as held,
    ):
        assert held.stdout.readline() == b"\n"
        (disk.path / "synced").write_text("old")
        subprocess.run(["sync", "--file-system", disk.path], check=True)
        (disk.path / "unsynced").write_text("old")
        disk.cut_power()
        disk.restore_power()
        (disk.path / "later").write_text("new")
        assert [(disk.path / name).read_text() for name in ("synced", "later")] == ["old", "new"]
        assert not (disk.path / "unsynced").exists() or not (disk.path / "unsynced").read_text()


def test_a_cut_is_silent_and_one_way_and_a_delay_delays(tmp_path):
    skip_without_root(tmp_path)
    serve = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 9)); print(1, flush=True)\n"
    serve += "while True: d, a = s.recvfrom(99); print(d.decode(), flush=True); s.sendto(d, a)"
    with network.Network([1]) as net:
        command = [*net.wrap(1), sys.executable, "-uc", serve]
        echo = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            assert echo.stdout.readline() == "1\n"
            with socket.socket(type=socket.SOCK_DGRAM) as client:
                client.connect((net.host(1), 9))
                client.settimeout(5)
                asked(client, b"open")
                client.settimeout(0.3)
                for cut, heard in (((network.CLIENTS, 1), False), ((1, network.CLIENTS), True)):
                    net.cut(*cut)
                    with pytest.raises(TimeoutError):
                        asked(client, b"heard" if heard else b"not heard")
                    net.mend()
                client.settimeout(5)
                net.impair(1, "--delay-ms", 100)
                assert 0.2 <= asked(client, b"slow")
                net.repair()
                asked(client, b"open again")
        finally:
            echo.kill()
        assert echo.communicate()[0].split("\n") == ["open", "heard", "slow", "open again", ""]


def test_a_node_that_was_cut_off_does_not_answer_from_the_names_that_it_knew(tmp_path):
    """A queue was deleted and made anew meanwhile: the name means the new one, whatever the node remembers."""
    skip_without_root(tmp_path)
    with World(tmp_path) as world:
        near, far = (Client(node.endpoint, timeout_s=20) for node in (world.nodes[0], world.nodes[2]))
        for action, more in CHANGES.items():
            queue = {"QueueUrl": near.call("CreateQueue", QueueName="anew")["QueueUrl"]}
            far.call("GetQueueAttributes", **queue)
            for other in (1, 2):
                world.network.cut(3, other)
                world.network.cut(other, 3)
            repeated(near, "DeleteQueue", **queue)
            repeated(near, "CreateQueue", QueueName="anew")
            with ThreadPoolExecutor() as threads:
                answer = threads.submit(far.call, action, **queue, **more)
                time.sleep(0.5)  # for the call to be under way; without it the test only shows less
                world.network.mend()
                answer.result()
            world.wait_whole()
            if action != "DeleteQueue":
                near.call("DeleteQueue", **queue)


# A change of each kind, which only a queue that exists takes.
CHANGES = {
    "SetQueueAttributes": {"Attributes": {"VisibilityTimeout": "7"}},
    "TagQueue": {"Tags": {"a": "b"}},
    "UntagQueue": {"TagKeys": ["a"]},
    "PurgeQueue": {},
    "DeleteQueue": {},
}


def repeated(client, action, **parameters):
    """A call that waits out an election."""
    deadline = time.monotonic() + 20
    while True:
        try:
            return client.call(action, **parameters)
        except ServiceError as error:
            if error.status < 500 or time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def asked(client, word):
    """How long an echo took."""
    began = time.monotonic()
    client.send(word)
    assert client.recv(99) == word
    return time.monotonic() - began


@pytest.mark.slow
def test_the_loopback_form_needs_no_root(tmp_path):
    said = chaos(tmp_path, "--loopback", "--faults", "1", "--seed", "3", "--only", "pause-leader")
    assert "LEFT OUT, requires network" in said
    assert "1 faults, every promise kept" in said


@pytest.mark.slow
def test_tiered_streams_survive_failures_of_the_store_and_of_uploads(tmp_path):
    s3_server.executable()
    output = chaos(tmp_path, "--loopback", "--tiering", "--even", "--faults", "4", "--seed", "1", "--only", "tiering")
    assert "had a PUT in flight" in output
    assert "replayed" in output


def test_a_shifted_clock_and_a_slow_sync_are_what_they_say(tmp_path):
    """The shim must work, or the faults that it makes would all be survived."""
    try:
        made = shim.Shim(shim.build(tmp_path), tmp_path / "control")
    except OSError as error:
        pytest.skip(f"NO SHIFTED CLOCKS: {error}")
    look = "import os, time; b = time.monotonic(); os.fsync(1); print(time.time(), time.monotonic() - b, b)"

    def looked():
        with open(tmp_path / "out", "w+") as out:
            subprocess.run([sys.executable, "-c", look], stdout=out, env=os.environ | made.environment(), check=True)
            out.seek(0)
            return [float(word) for word in out.read().split()]

    true_wall, _, true_monotonic = looked()
    made.set(clock_offset_s=-3600, sync_delay_s=0.5)
    wall, took, monotonic = looked()
    assert -3600 <= wall - true_wall < -3500
    assert took >= 0.5
    assert 0 <= monotonic - true_monotonic < 100


@pytest.mark.slow
def test_built_in_buckets_survive_faults(tmp_path):
    output = chaos(tmp_path, "--loopback", "--buckets", "--partitions", "4", "--think-ms", "250", "--faults", "2", "--seed", "1", "--only", "kill")
    assert "writes acknowledged" in output


@pytest.mark.slow
def test_hosted_functions_survive_faults(tmp_path):
    output = chaos(tmp_path, "--loopback", "--hosted", "--partitions", "4", "--think-ms", "250", "--faults", "2", "--seed", "1", "--even", "--only", "hosting")
    assert "code updates" in output
