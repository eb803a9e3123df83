"""CSV files as SQL tables. `--declare --cluster` prints the parsed rows without contacting Flink."""

import json
import re

import pytest
from support.guarded import KEYS, fresh
from support.keys import ROOT, client
from support.nodes import Cluster
from support.operate import levada

CLEAN = 'truck,driver,load,rate,since,zip\nt1,José,1200,1.5,2024-01-15,01234\nt2,"Bo, Jr.",,1234.25,2023-11-02,94110\n'
GERMAN = "truck;driver;load;rate;since;zip\nt1;José;1.200;1,5;15.01.2024;01234\nt2;Bo, Jr.;n/a;1.234,25;2.11.2023;94110\n"
ROWS = [["t1", "José", "1200", "1.5", "2024-01-15", "01234"], ["t2", "Bo, Jr.", None, "1234.25", "2023-11-02", "94110"]]
COLUMNS = {"truck": "STRING", "driver": "STRING", "load": "BIGINT", "rate": "DOUBLE", "since": "DATE", "zip": "STRING"}
FORMS = {
    "clean": CLEAN.encode(),
    "bom and crlf": CLEAN.replace("\n", "\r\n").encode("utf-8-sig"),
    "german excel": GERMAN.encode("cp1252"),
    "unicode text": GERMAN.replace(";", "\t").encode("utf-16"),
    "sep line": f"sep=;\n{GERMAN}".encode(),
    "title and empty rows": f"Fleet,,,,,\nExported,2024-02-01\n\n{CLEAN},,,,,\n  \n".encode(),
    "padding": CLEAN.replace(',"', ', "').replace("\n", " ,\n").encode(),
    "header case": CLEAN.replace("truck,driver", "Truck,DRIVER").encode(),
}


@pytest.fixture
def declare(endpoint, tmp_path):
    def declare(content, columns="", options=""):
        path = tmp_path / "my drivers.csv"
        path.write_bytes(content)
        query = f"SELECT truck, d.driver FROM '{path}' AS d"
        if columns or options:
            query = f"CREATE TABLE d {columns} WITH ('connector' = 'filesystem', 'path' = 'file://{path}', 'format' = 'csv'{options}); SELECT * FROM d"
        flags = [] if columns else ["--cluster", endpoint]
        return levada("sql", "--declare", *flags, "-e", query, endpoint=endpoint, check=False)

    return declare


def table(done):
    assert done.returncode == 0, done.stderr
    columns = {name: kind for kind, name in re.findall(r"AS (\w+)\) AS `(.*)`", done.stdout)}
    return columns, [json.loads(line) for line in done.stdout.splitlines() if line.startswith("[")]


@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_table(declare, form):
    assert table(declare(FORMS[form])) == (COLUMNS, ROWS)


@pytest.mark.parametrize(
    ("content", "columns", "status", "message"),
    [
        (b"", "", 1, ":1: the file is empty"),
        (b"PK\x03\x04", "", 1, ":1: the file is a workbook"),
        (b"a,a\n1,2", "", 1, ':1: two columns are named "a"'),
        (b'a,b\n1,"x\n2,y\n', "", 1, ":2: a quoted value has no closing quote"),
        (b"a,b\nx,y\n\n\nx,y,z\n", "", 1, ":5: expected 2 fields, found 3"),
        (b"a;b\nx;1.200\n", "", 1, ':2: the value "1.200" of column "b" is ambiguous'),
        ("a\nМосква".encode("cp1251"), "", 1, ":2: invalid UTF-8"),
        (b"a\n1\n2\nmany\n", "", 0, ':4: the value "many" of column "a" is not a valid number; the column is read as STRING'),
        (b"a\n01/02/2024\n", "", 0, ':2: the value "01/02/2024" of column "a" is ambiguous'),
        (b"t1,5\nt2,6\n", "", 0, ":1: this line is read as the header"),
        (b"t1,5\nt2,6\n", "(a STRING, b INT)", 0, ": read 2 rows"),
        (b"t1,red;green;blue\n", "(a STRING, b STRING)", 0, ": read 1 rows"),
        (b"a,b\n,-\nx,1\n", "", 0, ":2: this row contains only placeholders"),
        (b"B;other;A\n5;x;t1\n", "(a STRING, b INT)", 0, ": read 1 rows"),
        (b"b,c\n5,6\n", "(a STRING, b INT)", 1, ':1: the header has no column "a"'),
        (b"a,b\nt1,3000000000\n", "(a STRING, b INT)", 1, ':2: the value "3000000000" of column "b" is not a valid INT'),
    ],
)
def test_messages_specify_the_file_and_line(declare, content, columns, status, message):
    done = declare(content, columns)
    assert f"my drivers.csv{message}" in done.stderr and done.returncode == status


def test_options_resolve_ambiguities(declare):
    done = declare("a;b\nМосква;1.200".encode("cp1251"), options=", 'csv.encoding' = 'windows-1251', 'csv.decimal-separator' = ','")
    assert table(done) == ({"a": "STRING", "b": "BIGINT"}, [["Москва", "1200"]])


def test_a_cluster_receives_a_limited_amount_of_data(declare):
    assert "at most 1048576 bytes" in declare(b"a\n" + (b"x" * 1000 + b"\n") * 1100).stderr


def test_a_file_in_a_built_in_bucket_is_read_with_a_valid_signature():
    cluster, bucket = Cluster(1), fresh()
    (node,) = cluster.nodes
    node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        s3 = client(node, "s3")
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="my café+1.csv", Body=CLEAN.encode())
        for key, expected in [("my café+1.csv", "read 2 rows with 6 columns"), ("missing.csv", "NoSuchKey")]:
            query = f"SELECT * FROM 's3://{bucket}/{key}'"
            assert expected in levada("sql", "--declare", "-e", query, endpoint=node.endpoint, environment=KEYS, check=False).stderr
