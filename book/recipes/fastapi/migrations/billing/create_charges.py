"""Creates the table `charges`."""

import sqlalchemy as sa
from alembic import op

revision = "create_charges"
down_revision = None


def upgrade() -> None:
    op.create_table(
        "charges",
        sa.Column("id", sa.BigInteger, primary_key=True),
        sa.Column("order_id", sa.BigInteger, nullable=False),
    )
