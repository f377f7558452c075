"""The variables that name a user, as the `synod` command reads them."""

import codecs
import os
import pathlib


def user_of_environment() -> tuple[str, str] | None:
    name, colon, password = os.environ.get("SYNOD_USER", "").partition(":")
    if not name:
        return None
    if not colon and (file := os.environ.get("SYNOD_PASSWORD_FILE")):
        password = _read_password(file)
    return name, password


def _read_password(file: str) -> str:
    """Returns the text without a byte order mark, and without the line ends at its end."""
    try:
        content = pathlib.Path(file).read_bytes()
        return content.decode(_encoding_of(content)).lstrip("\ufeff").rstrip("\r\n")
    except OSError as error:
        raise ValueError(f"cannot read the password from SYNOD_PASSWORD_FILE: {error}") from error
    except UnicodeError:
        # Its error would carry the password.
        raise ValueError(f"SYNOD_PASSWORD_FILE is neither UTF-8 nor UTF-16: save {file} as UTF-8") from None


def _encoding_of(content: bytes) -> str:
    """Without a mark, UTF-16 shows by the zero byte of an ASCII character."""
    if content.startswith((codecs.BOM_UTF16_BE, b"\0")):
        return "utf-16-be"
    if content.startswith(codecs.BOM_UTF16_LE) or content[1:2] == b"\0":
        return "utf-16-le"
    return "utf-8"
