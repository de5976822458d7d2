"""Changes what a function does, for all code that already holds a reference to it.

Assigning to `time.time` would miss a library that has run `from time import time`, and a model
whose default factory is `datetime.now`. So the function objects themselves are changed. For
built-in functions that needs CPython's `ctypes`; without it, only global names are rebound.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable
from types import BuiltinFunctionType, FunctionType
from typing import Any

try:
    import ctypes
except ImportError:
    ctypes = None  # type: ignore[assignment]

Function = Callable[..., Any]

#: The calling convention `METH_VARARGS | METH_KEYWORDS`, which is that of `PyObject_Call`.
_TUPLE_AND_DICT = 3

#: The objects that redirected functions point to without counting the reference.
_kept: list[object] = []


def redirect(function: Function, target: Function) -> Function:
    """Makes every call of `function` call `target`. Returns a function that does what it did."""
    if isinstance(function, FunctionType):
        original = copy_function(function, function.__globals__)
        function.__code__, function.__defaults__ = _forward.__code__, None
        function.__kwdefaults__ = {"_target": target}
        vars(function).setdefault("__wrapped__", original)  # Keeps the signature.
        return original
    if ctypes is not None and isinstance(function, BuiltinFunctionType):
        moved = _redirect_builtin(function, target)
        if moved is not None:
            return moved
    rebind({function: staticmethod(target)})
    return function


def _forward(*args: Any, _target: Function, **options: Any) -> Any:
    return _target(*args, **options)


def copy_function(function: Any, namespace: dict[str, Any]) -> Function:
    """Returns a copy of a Python function that uses `namespace` for its global variables."""
    copy = FunctionType(function.__code__, namespace, function.__name__, function.__defaults__)
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


def _redirect_builtin(function: BuiltinFunctionType, target: Function) -> Function | None:
    """Turns a built-in function into `PyObject_Call` bound to `target`. Returns a copy of the
    original, or None if the interpreter lays the object out differently."""
    word, header = ctypes.c_size_t, object.__basicsize__
    if sys.implementation.name != "cpython":
        return None
    if BuiltinFunctionType.__basicsize__ != header + 5 * ctypes.sizeof(word):
        return None
    # PyCFunctionObject: definition, self, module, weak references, vectorcall.
    fields = (word * 5).from_address(id(function) + header)
    if fields[1] != id(function.__self__):
        return None
    api = ctypes.pythonapi
    create = ctypes.PYFUNCTYPE(ctypes.py_object, word, word, word)(("PyCFunction_NewEx", api))
    original: Function = create(fields[0], fields[1], fields[2])

    # PyMethodDef: name, implementation, flags, documentation.
    definition = (word * 4)(*(word * 4).from_address(fields[0]))
    definition[1] = ctypes.cast(api.PyObject_Call, ctypes.c_void_p).value or 0
    ctypes.c_int.from_buffer(definition, 2 * ctypes.sizeof(word)).value = _TUPLE_AND_DICT
    _kept.extend((function, definition))
    api.Py_IncRef(ctypes.py_object(target))
    api.Py_IncRef(ctypes.py_object(_kept))  # It must outlive this module at exit.
    fields[0], fields[1], fields[4] = ctypes.addressof(definition), id(target), 0
    return original


def rebind(replacements: dict[Any, Any], skipped: tuple[str, ...] = ()) -> None:
    """Replaces objects among the globals of all modules whose name has no prefix in `skipped`."""
    by_id = {id(old): new for old, new in replacements.items()}
    for module_name, module in list(sys.modules.items()):
        if not module_name.startswith(skipped) and isinstance(module, type(sys)):
            # Attribute access could make a lazy module load itself.
            namespace = object.__getattribute__(module, "__dict__")
            for name in [name for name, value in namespace.items() if id(value) in by_id]:
                namespace[name] = by_id[id(namespace[name])]


def set_attribute(cls: type, name: str, value: object) -> None:
    """Sets an attribute of a built-in class. Unlike a subclass, this keeps `isinstance` intact."""
    try:
        setattr(cls, name, value)
    except TypeError:
        (namespace,) = gc.get_referents(vars(cls))
        namespace[name] = value
        if ctypes is None:
            sys._clear_type_cache()
        else:
            ctypes.pythonapi.PyType_Modified(ctypes.py_object(cls))
