"""The gallery's tests. Each has an owner of its own, so they can share servers."""

import contextlib
import hashlib
import os
import urllib.request
import uuid

from gallery import Gallery, Worker

# Only ends a test that hangs.
WAIT_SECONDS = 120


def test_a_link_leads_to_the_upload() -> None:
    gallery, owner, photo = Gallery(), uuid.uuid4().hex, os.urandom(100_000)
    gallery.upload(owner, "cat.jpg", photo)
    assert gallery.photos(owner) == [{"owner": owner, "name": "cat.jpg", "size": len(photo)}]
    with urllib.request.urlopen(gallery.link(owner, "cat.jpg")) as response:
        assert response.read() == photo


def test_every_upload_gets_its_checksum() -> None:
    gallery, owner = Gallery(), uuid.uuid4().hex
    photos = {f"{number}.jpg": os.urandom(10_000) for number in range(5)}
    for name, photo in photos.items():
        gallery.upload(owner, name, photo)
    with contextlib.closing(Worker(gallery)) as worker:
        while not all("checksum" in item for item in gallery.photos(owner)):
            worker.handle_next(WAIT_SECONDS)
    checksums = {item["name"]: item["checksum"] for item in gallery.photos(owner)}
    assert checksums == {name: hashlib.sha256(photo).hexdigest() for name, photo in photos.items()}
