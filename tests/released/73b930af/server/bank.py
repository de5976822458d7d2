"""A bank that accepts deposits. It has one bug, which `pytest` finds."""

from splitbrain.service import Context, handler, main


@handler("bank.deposit")
async def deposit(ctx: Context) -> None:
    account, amount = ctx.fields["account"], ctx.fields["amount"]
    async with ctx.transaction():
        balance = await ctx.fetchval("SELECT balance FROM accounts WHERE id = $1", account)
        await ctx.execute(
            "UPDATE accounts SET balance = $1 WHERE id = $2", balance + amount, account
        )
        await ctx.execute("INSERT INTO deposits (account, amount) VALUES ($1, $2)", account, amount)


if __name__ == "__main__":
    main()
