CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0 CHECK (0 <= n), note text);
CREATE TABLE child (id int UNIQUE DEFERRABLE INITIALLY DEFERRED, parent int REFERENCES t DEFERRABLE INITIALLY DEFERRED);

CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS $$ UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n $$;
CREATE FUNCTION bump_with_clause() RETURNS int LANGUAGE plpgsql SET lock_timeout = '150ms'
    AS $$ BEGIN RETURN bump(); END $$;
CREATE FUNCTION bump_with_sql_clause() RETURNS int LANGUAGE sql SET lock_timeout = '150ms' AS $$ SELECT bump() $$;
CREATE FUNCTION bump_without_limit() RETURNS int LANGUAGE plpgsql SET lock_timeout = 0
    AS $$ BEGIN RETURN bump(); END $$;
CREATE FUNCTION bump_with_statement_clause() RETURNS int LANGUAGE plpgsql SET statement_timeout = '150ms'
    AS $$ BEGIN RETURN bump(); END $$;
CREATE FUNCTION bump_with_body() RETURNS int LANGUAGE plpgsql
    AS $$ BEGIN SET LOCAL lock_timeout = '150ms'; RETURN bump(); END $$;
CREATE FUNCTION bump_with_sql_body() RETURNS int LANGUAGE sql
    AS $$ SET LOCAL lock_timeout = '150ms'; SELECT bump() $$;
CREATE FUNCTION limit_within_clause() RETURNS void LANGUAGE plpgsql SET lock_timeout = 0
    AS $$ BEGIN SET LOCAL lock_timeout = '150ms'; END $$;

CREATE FUNCTION subscribe() RETURNS void LANGUAGE plpgsql AS $$ BEGIN LISTEN news; END $$;

CREATE PROCEDURE insert_twice(first int, second int) LANGUAGE plpgsql
    AS $$ BEGIN INSERT INTO t VALUES (first); COMMIT; INSERT INTO t VALUES (second); END $$;
CREATE PROCEDURE insert_and_bump() LANGUAGE plpgsql
    AS $$ BEGIN INSERT INTO t VALUES (3); COMMIT; PERFORM bump(); END $$;
