"""The base of user objects that are a field of another part, such as a task's loss, and so belong to no slot's menu."""

from __future__ import annotations

from typing import Any

from pydantic import model_validator

from .user_objects import UserObject


class InnerObject(UserObject):
    """Its field has this very type, so no slot removes the name that its JSON has."""

    @model_validator(mode="before")
    @classmethod
    def _without_name(cls, fields: Any) -> Any:
        """Any other name stays, and is refused."""
        if not isinstance(fields, dict) or fields.get("part") != cls.name:
            return fields
        return {name: value for name, value in fields.items() if name != "part"}
