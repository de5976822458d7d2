-- The additions to bootstrap.sql from version 4 of the models. Earlier versions must not get them,
-- because new objects change the ids of a scenario's tables, which are part of a run.

-- Tells the proxy of a timeout that a statement sets while it runs.
CREATE FUNCTION splitbrain.report_timeout(setting text, value text, is_local bool) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    RAISE INFO USING ERRCODE = 'SB002', MESSAGE = value, DETAIL = setting, HINT = (is_local IS TRUE)::text;
    RETURN value;
END $$;

CREATE FUNCTION splitbrain.is_timeout(setting text) RETURNS bool IMMUTABLE
    RETURN lower(setting) IN ('lock_timeout', 'statement_timeout', 'transaction_timeout',
        'idle_in_transaction_session_timeout', 'idle_session_timeout');

-- Checks a duration, and returns it as the server shows it. The clause undoes the change.
CREATE FUNCTION splitbrain.shown_duration(value text) RETURNS text STRICT SET lock_timeout = 0
    RETURN real_set_config('lock_timeout', value, true);

CREATE OR REPLACE FUNCTION pg_catalog.set_config(setting text, value text, is_local bool) RETURNS text VOLATILE
    RETURN CASE WHEN splitbrain.is_timeout(setting)
    THEN splitbrain.report_timeout(lower(setting),
        real_set_config('splitbrain.' || setting, splitbrain.shown_duration(value), is_local), is_local)
    ELSE real_set_config(setting, value, is_local) END;

ALTER FUNCTION pg_catalog.current_setting(text, bool) RENAME TO real_current_setting;
ALTER FUNCTION pg_catalog.current_setting(text) RENAME TO real_current_setting;
CREATE FUNCTION pg_catalog.current_setting(setting text, missing_ok bool = false) RETURNS text STABLE PARALLEL SAFE
    RETURN real_current_setting(
        CASE WHEN splitbrain.is_timeout(setting) THEN 'splitbrain.' || setting ELSE setting END, missing_ok);

-- A call of this follows each statement of a routine that sets a timeout.
CREATE PROCEDURE splitbrain.report_lock_timeout() LANGUAGE plpgsql AS $$
BEGIN
    PERFORM splitbrain.report_timeout('lock_timeout', current_setting('splitbrain.lock_timeout'), true);
END $$;

-- A signal would make a backend run beside the one that sends it.
ALTER FUNCTION pg_catalog.pg_terminate_backend RENAME TO real_pg_terminate_backend;
ALTER FUNCTION pg_catalog.pg_cancel_backend RENAME TO real_pg_cancel_backend;
REVOKE ALL ON FUNCTION real_pg_terminate_backend, real_pg_cancel_backend FROM PUBLIC;
CREATE FUNCTION pg_catalog.pg_terminate_backend(pid int, timeout int8 = 0) RETURNS bool STRICT LANGUAGE plpgsql
    AS $$ BEGIN RAISE LOG 'splitbrain signals: pg_terminate_backend()'; RETURN false; END $$;
CREATE FUNCTION pg_catalog.pg_cancel_backend(pid int) RETURNS bool STRICT LANGUAGE plpgsql
    AS $$ BEGIN RAISE LOG 'splitbrain signals: pg_cancel_backend()'; RETURN false; END $$;

-- DDL can change rows without a row trigger, or switch the triggers off. The role `replica` keeps
-- this function's own commands from calling it again.
CREATE FUNCTION splitbrain.report_ddl() RETURNS event_trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET session_replication_role = replica AS $$
DECLARE
    disabled record;
    is_altered bool;
BEGIN
    IF TG_EVENT = 'sql_drop' THEN
        is_altered := EXISTS (SELECT FROM pg_event_trigger_dropped_objects()
            WHERE object_type = 'trigger' AND address_names[3] LIKE '!splitbrain%');
    ELSE
        is_altered := TG_TAG = 'ALTER TABLE' AND EXISTS (
            SELECT FROM pg_event_trigger_ddl_commands() JOIN pg_trigger ON tgrelid = objid
            WHERE tgname = '!splitbrain');
    END IF;
    IF is_altered THEN
        FOR disabled IN
            SELECT tgrelid::regclass AS relation, tgname FROM pg_trigger
            WHERE tgname LIKE '!splitbrain%' AND tgenabled IN ('D', 'R')
        LOOP
            EXECUTE format('ALTER TABLE ONLY %s ENABLE TRIGGER %I', disabled.relation, disabled.tgname);
        END LOOP;
    END IF;
    RAISE INFO USING ERRCODE = 'SB001', MESSAGE = CASE WHEN is_altered THEN 'altered' ELSE 'added' END;
END $$;
CREATE EVENT TRIGGER "!splitbrain ddl" ON ddl_command_end EXECUTE FUNCTION splitbrain.report_ddl();
CREATE EVENT TRIGGER "!splitbrain drop" ON sql_drop EXECUTE FUNCTION splitbrain.report_ddl();

-- A connection has one process id: in its greeting, in notifications and in SQL. The file lists the
-- real id of each connection after its virtual one.
CREATE FUNCTION splitbrain.connections(OUT virtual int, OUT actual int) RETURNS SETOF record
STABLE SECURITY DEFINER BEGIN ATOMIC
    SELECT split_part(pair, ':', 1)::int, split_part(pair, ':', 2)::int
    FROM string_to_table(pg_read_file('../connections'), ' ') pair;
END;
CREATE FUNCTION splitbrain.virtual_pid(pid int) RETURNS int STABLE
    RETURN (SELECT virtual FROM splitbrain.connections() WHERE actual = pid);

ALTER FUNCTION pg_catalog.pg_backend_pid RENAME TO real_pg_backend_pid;
ALTER FUNCTION pg_catalog.pg_blocking_pids RENAME TO real_pg_blocking_pids;
CREATE FUNCTION pg_catalog.pg_backend_pid() RETURNS int STABLE
    RETURN splitbrain.virtual_pid(real_pg_backend_pid());
CREATE FUNCTION pg_catalog.pg_blocking_pids(pid int) RETURNS int[] VOLATILE STRICT
    RETURN ARRAY(SELECT splitbrain.virtual_pid(blocker)
        FROM splitbrain.connections(), unnest(real_pg_blocking_pids(actual)) blocker
        WHERE virtual = pid ORDER BY 1);
ALTER FUNCTION pg_catalog.pg_safe_snapshot_blocking_pids RENAME TO real_pg_safe_snapshot_blocking_pids;
CREATE FUNCTION pg_catalog.pg_safe_snapshot_blocking_pids(pid int) RETURNS int[] VOLATILE STRICT
    RETURN ARRAY(SELECT splitbrain.virtual_pid(blocker)
        FROM splitbrain.connections(), unnest(real_pg_safe_snapshot_blocking_pids(actual)) blocker
        WHERE virtual = pid ORDER BY 1);

-- These views show the virtual values, and none of the simulator's own connections.
DO $$
DECLARE
    change record;
BEGIN
    FOR change IN VALUES
        ('pg_locks', 'pid', 'splitbrain.virtual_pid(pid)', 'splitbrain.virtual_pid(pid) IS NOT NULL'),
        ('pg_stat_activity', 'pid', 'splitbrain.virtual_pid(pid)',
            'splitbrain.virtual_pid(pid) IS NOT NULL ORDER BY pid'),
        ('pg_settings', 'setting', 'CASE WHEN splitbrain.is_timeout(name)
            THEN (1000 * extract(epoch FROM current_setting(name)::interval))::int8::text ELSE setting END', 'true')
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW pg_catalog.%I AS SELECT %s FROM (%s) original WHERE %s',
            change.column1,
            (SELECT string_agg(format('%s AS %I',
                CASE WHEN attname = change.column2 THEN change.column3 ELSE quote_ident(attname) END, attname),
                ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = change.column1::regclass),
            rtrim(pg_get_viewdef(change.column1::regclass), ';'), change.column4);
    END LOOP;
END $$;
CREATE OR REPLACE RULE pg_settings_u AS ON UPDATE TO pg_catalog.pg_settings WHERE new.name = old.name
    DO SELECT pg_catalog.set_config(old.name, new.setting, false);
