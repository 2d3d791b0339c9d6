CREATE TRIGGER reject_stale_token BEFORE UPDATE ON fences WHEN NEW.token < OLD.token
BEGIN
  SELECT RAISE(ROLLBACK, 'stale fencing token');
END;
