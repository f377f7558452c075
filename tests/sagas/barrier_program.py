"""The program of `test_barriers.py` for Python."""

import sys

from tests.sagas.bank import barrier, connect


def main() -> None:
    connection = connect(sys.argv[1])
    connection.execute(barrier.TABLE)
    for line in sys.stdin:
        gid, _, op = line.strip().partition(" ")
        connection.execute("BEGIN" if op else gid)
        if op == "query":
            print(str(barrier.has_committed(connection, gid)).lower(), flush=True)
        else:
            print(barrier.enter(connection, gid, "00", op) if op else gid, flush=True)


if __name__ == "__main__":
    main()
