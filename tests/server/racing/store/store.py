"""A FastAPI service with a lost update, for synchronous and asynchronous sessions."""

from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

app = FastAPI()


class Base(DeclarativeBase):
    pass


class Item(Base):
    __tablename__ = "items"
    id: Mapped[int] = mapped_column(primary_key=True)
    stock: Mapped[int]


def get_session():
    raise NotImplementedError


def take(session, item):
    if item.stock == 0:
        raise HTTPException(409)
    item.stock = left = item.stock - 1
    session.commit()
    return {"left": left}


@app.post("/buy/{key}")
def buy(key: int, session: Annotated[object, Depends(get_session)], lock: bool = False):
    return take(session, session.get(Item, key, with_for_update=lock or None))


@app.post("/async/buy/{key}")
async def buy_async(key: int, session: Annotated[object, Depends(get_session)], lock: bool = False):
    return await session.run_sync(lambda own: buy(key, own, lock))
