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
        text = content.decode("utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8")
    except OSError as error:
        raise ValueError(f"cannot read the password from SYNOD_PASSWORD_FILE: {error}") from error
    except UnicodeError:
        # Its error would carry the password.
        raise ValueError(f"SYNOD_PASSWORD_FILE is neither UTF-8 nor UTF-16: save {file} as UTF-8") from None
    if "\0" in text:
        raise ValueError(f"SYNOD_PASSWORD_FILE seems to be UTF-16 without a byte order mark: save {file} as UTF-8")
    return text.lstrip("\ufeff").rstrip("\r\n")
