"""All that the SDK knows about other libraries, one module or package for each. Nothing is public.

`splitbrain.app` and `splitbrain.race` import no library, and touch none of its private names. An
adapter does both for them, in up to three functions, which `installation` calls:

    describe          tells the runtime about the library, through `PROCESS.libraries`
    install           patches it for every application
    install_for_test  patches it further for `race`, and fills `TEST.libraries`

No adapter imports its library before the application does. Each states the versions that it
supports, and patches through `base.Adapter`, which refuses another version by name if it lacks
what a patch needs.
"""
