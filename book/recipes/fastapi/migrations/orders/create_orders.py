"""Creates the table `orders`."""

import sqlalchemy as sa
from alembic import op

revision = "create_orders"
down_revision = None


def upgrade() -> None:
    op.create_table(
        "orders",
        sa.Column("id", sa.BigInteger, primary_key=True),
        sa.Column("paid", sa.Boolean, nullable=False),
    )
