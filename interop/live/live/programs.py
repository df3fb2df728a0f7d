"""The versions of the shop, and the configuration files of the other programs."""

from pathlib import Path

PROGRAMS = Path(__file__).parent.parent / "programs"
# The versions 2.0.x work. The others crash, fail to migrate, fail their check, and exit with 0.
SHOP_VERSIONS = ["2.0.0", "2.0.1", "2.0.2", "2.1.0", "2.2.0", "2.3.0", "2.4.0"]

NGINX_CONFIG = """daemon off;
pid /tmp/nginx-{port}.pid;
user nobody nogroup;
error_log stderr;
events {{}}
http {{
  access_log off;
  server {{
    listen {port};
    location /live {{ return 200; }}
    location /api/ {{ proxy_pass http://{api}/; }}
  }}
}}
"""
REDIS_CONFIG = 'protected-mode no\nsave ""\nhz 1\nmaxmemory 64mb\n'
PROMETHEUS_CONFIG = """global:
  scrape_interval: 5m
scrape_configs:
- job_name: prometheus
  static_configs:
  - targets: ["localhost:9090"]
"""
ALERTMANAGER_CONFIG = """route:
  receiver: nobody
receivers:
- name: nobody
"""
NATS_CONFIG = "max_payload: 1MB\n"
