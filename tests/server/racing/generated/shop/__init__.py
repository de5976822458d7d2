"""The models of the generated applications that use Django."""
