# Sends the logs of one job to Loki from a sidecar task, for clusters on which you cannot run a job on every
# node. The sidecar needs neither Vector nor any permissions, and can read only the directory of its group.
#
# The logs_* keys in the meta of the job, the group and the sidecar apply to all other tasks; the sidecar cannot see
# the meta of those tasks. It ignores logs_enabled = "false", so set that to keep a collector on the node from
# shipping the same lines.

variable "loki" {
  description = "URL of Loki."
  type        = string
  default     = "http://loki.service.consul:3100"
}

job "web" {
  group "app" {
    task "server" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "while true; do date; sleep 1; done"]
      }
    }

    task "logs" {
      driver = "exec"
      # Time to send the last lines of the other tasks: a little more than stop_timeout.
      kill_timeout = "30s"

      # Starts before the other tasks, so that it also sends the lines of one that ends at once.
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }

      config {
        command = "tidings"
        args    = ["logs", "run", "--beside", "--config", "local/logs.toml"]
      }

      template {
        destination = "local/logs.toml"
        data        = <<-EOF
          [logs]
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data/tidings"

          [logs.direct]
          to           = "loki"
          url          = "${var.loki}"
          stop_timeout = "25s"
        EOF
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
