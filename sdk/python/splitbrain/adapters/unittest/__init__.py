"""`unittest`, and the runners that build on it, such as `manage.py test`.

`outside` starts the search from the user's runner, and `inside` runs that runner's command again in
the simulation, for one test.
"""
