"""The parts of scripts/test-deploy, one module per engine."""
