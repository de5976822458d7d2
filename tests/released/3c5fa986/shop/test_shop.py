from pytest_splitbrain import Sweep


def test_orders(sweep: Sweep) -> None:
    sweep("shop.ron", "sim.py", "--postgres", seeds=100)
