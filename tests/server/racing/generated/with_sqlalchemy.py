"""Each pattern with SQLAlchemy. `is_repaired` applies the repair that its finding prints."""

from datetime import datetime
from unittest import mock

import common
from sqlalchemy import JSON, DateTime, create_engine, delete, func, select, update
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

ENGINE = create_engine("postgresql+psycopg:///shop")
SESSIONS = sessionmaker(ENGINE)


class Base(DeclarativeBase):
    id: Mapped[int] = mapped_column(primary_key=True)


class Item(Base):
    __tablename__ = "item"
    number: Mapped[int] = mapped_column(default=0)
    due: Mapped[datetime | None] = mapped_column(DateTime(timezone=True))
    log: Mapped[str] = mapped_column(default="")
    data: Mapped[dict] = mapped_column(JSON, default=dict)
    note: Mapped[str] = mapped_column(default="")
    is_open: Mapped[bool] = mapped_column(default=True)
    changed: Mapped[datetime] = mapped_column(default=func.now(), onupdate=func.now())


class Tag(Base):
    __tablename__ = "tag"
    name: Mapped[str]


class UniqueTag(Base):
    __tablename__ = "unique_tag"
    name: Mapped[str] = mapped_column(unique=True)


def set_up():
    Base.metadata.create_all(ENGINE)
    with SESSIONS.begin() as session:
        session.add_all([Item(), Item()])


def items(is_locked):
    return select(Item).with_for_update() if is_locked else select(Item)


def extending(column, is_locked):
    def extend():
        with SESSIONS.begin() as session:
            common.extend(session.scalar(items(is_locked).filter_by(id=1)), column)

    return extend


def lost_update(variation, is_repaired):
    return [extending(variation.stored, is_repaired)]


def stale_save_of_a_whole_row(variation, is_repaired):
    def rename():
        with SESSIONS.begin() as session:
            item = session.get(Item, 1)
            form = {name: getattr(item, name) for name in ("number", "due", "log", "data")}
            kept = {} if is_repaired else form
            session.execute(update(Item).filter_by(id=1).values(**kept, note="renamed"))

    return [rename, extending(variation.stored, is_locked=True)]


def check_before_an_insert(variation, is_repaired):
    model = UniqueTag if variation.has_constraint else Tag

    def tag():
        with SESSIONS.begin() as session:
            if is_repaired:
                new = insert(UniqueTag).values(name="new").on_conflict_do_nothing()
                return session.scalar(new.returning(UniqueTag.id)) is not None
            if session.scalar(select(model).filter_by(name="new")):
                return False
            return session.add(model(name="new"))

    return [tag]


def write_skew(_variation, is_repaired):
    def close(key):
        with SESSIONS.begin() as session:
            still_open = items(is_repaired).filter_by(is_open=True).order_by(Item.id)
            if len(session.scalars(still_open).all()) < 2:
                return False
            return session.execute(update(Item).filter_by(id=key).values(is_open=False))

    return [lambda: close(1), lambda: close(2)]


def update_of_a_deleted_row(_variation, is_repaired):
    def rename():
        with SESSIONS.begin() as session:
            if (item := session.scalar(items(is_repaired).filter_by(id=1))) is None:
                return False
            item.note = "renamed"
            return True

    def remove():
        with SESSIONS.begin() as session:
            session.execute(delete(Item).filter_by(id=1))

    return [rename, remove]


def effect_before_its_commit(_variation, is_repaired):
    from celery import Celery

    @Celery(broker="memory://").task
    def publish(key):
        with SESSIONS.begin() as session:
            session.get_one(Tag, key).name = "published"

    def tag():
        with SESSIONS() as session:
            key = session.scalar(insert(Tag).values(name="new").returning(Tag.id))
            if is_repaired:
                session.commit()
            publish.delay(key)
            session.commit()

    return [tag]


def effect_done_twice(_variation, is_repaired):
    charge = mock.Mock(name="charge")
    closing = update(Item).filter_by(id=1, is_open=True).values(is_open=False)

    def close():
        with SESSIONS.begin() as session:
            if is_repaired:
                is_due = session.execute(closing).rowcount == 1
            else:
                is_due = session.get(Item, 1).is_open
            if is_due:
                charge(5)
                session.execute(closing)
            return is_due

    return [close]


def deadlock(_variation, is_repaired):
    def count(*keys):
        with SESSIONS.begin() as session:
            if is_repaired:
                session.execute(items(is_locked=True).order_by(Item.id))
            for key in keys:
                session.execute(counting(key))

    return [lambda: count(1, 2), lambda: count(2, 1)]


def counting(key):
    return update(Item).filter_by(id=key).values(number=Item.number + 1)


def count_one():
    with SESSIONS.begin() as session:
        session.execute(counting(1))


def read_note():
    with SESSIONS() as session:
        return session.get(Item, 1).note


def optimistic_lock():
    def count():
        while True:
            with SESSIONS.begin() as session:
                number = session.get(Item, 1).number
                guarded = update(Item).filter_by(id=1, number=number).values(number=number + 1)
                if session.execute(guarded).rowcount:
                    return

    return [count]


def get_or_create():
    def tag():
        with SESSIONS() as session:
            query = select(UniqueTag).filter_by(name="new")
            if session.scalar(query) is None:
                try:
                    session.add(UniqueTag(name="new"))
                    session.commit()
                except IntegrityError:
                    session.rollback()
                    session.scalars(query).one()

    return [tag]
