-- Drops tables that have the ids and the files of the scenario's relations; see evictor.rs.

CREATE TABLE model ();

CREATE PROCEDURE evict(ids oid[], files oid[]) LANGUAGE plpgsql AS $$
DECLARE
    stand_in pg_class;
BEGIN
    SELECT * INTO stand_in FROM pg_class WHERE oid = 'model'::regclass;
    stand_in.reltype := 0;
    stand_in.reltablespace := (SELECT oid FROM pg_tablespace WHERE spcname = 'pg_default');
    FOR nth IN 1..cardinality(ids) LOOP
        stand_in.oid := ids[nth];
        stand_in.relname := 'r' || ids[nth];
        stand_in.relfilenode := files[nth];
        INSERT INTO pg_class VALUES (stand_in.*);
    END LOOP;
    EXECUTE 'DROP TABLE r' || array_to_string(ids, ', r');
END $$;
