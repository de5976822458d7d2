-- A dump: its indexes follow its rows. The updates at its end leave full pages with dead rows.

SELECT pg_catalog.set_config('search_path', '', false);

CREATE TABLE public.parent (id integer NOT NULL, n integer, note text);
CREATE TABLE public.child (id serial, parent integer, tags integer[]);
CREATE TABLE public.fresh (id integer GENERATED ALWAYS AS IDENTITY, note text);
CREATE TABLE public.parted (id integer, n integer) PARTITION BY HASH (id);
CREATE TABLE public.part0 PARTITION OF public.parted FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE public.part1 PARTITION OF public.parted FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE UNLOGGED TABLE public.scratch (id integer, n integer);
CREATE SEQUENCE public.tickets CACHE 5;

COPY public.scratch (id, n) FROM stdin;
1	0
2	0
\.

INSERT INTO public.parent SELECT id, id % 7, repeat('x', 700) FROM generate_series(1, 60) id;
INSERT INTO public.child (parent, tags) SELECT 1 + id % 12, ARRAY[id % 5] FROM generate_series(1, 300) id;

ALTER TABLE ONLY public.parent ADD PRIMARY KEY (id);
ALTER TABLE ONLY public.child ADD PRIMARY KEY (id);
ALTER TABLE ONLY public.fresh ADD PRIMARY KEY (id);
CREATE INDEX ON public.child (parent);
CREATE INDEX ON public.child USING gin (tags);
CREATE INDEX ON public.fresh USING hash (note);
ALTER TABLE ONLY public.child ADD FOREIGN KEY (parent) REFERENCES public.parent ON DELETE CASCADE;
CREATE MATERIALIZED VIEW public.total AS SELECT sum(n) FROM public.parent;

UPDATE public.parent SET n = n + 1 WHERE id % 5 = 0;
DELETE FROM public.child WHERE id % 9 = 0;
