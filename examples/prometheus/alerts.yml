# Alerts for a swarmd cluster. The metrics are explained in docs/reference/metrics.md.
# Figures of the cluster come from its leader alone; `max` and `sum` make them one whichever manager that is.
groups:
  - name: swarmd
    rules:
      - alert: SwarmWithoutLeader
        expr: (sum(swarm_manager_leader) or vector(0)) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No manager leads. Running tasks go on; nothing is scheduled, replaced or updated.
      - alert: SwarmServiceIncomplete
        expr: >-
          max by (service) (swarmd_service_tasks{state="running"})
          < max by (service) (swarmd_service_desired_tasks)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.service }} has {{ $value }} running tasks, fewer than it is to have.'
      - alert: SwarmServiceFailing
        expr: sum by (service) (increase(swarmd_service_task_failures_total[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: Tasks of {{ $labels.service }} fail again and again.
      - alert: SwarmUpdatePaused
        expr: max by (service) (swarmd_service_update_paused) == 1
        labels: { severity: warning }
        annotations:
          summary: The update of {{ $labels.service }} stopped after failures and waits for somebody.
      - alert: SwarmServiceNeedsMore
        expr: >-
          max by (service) (swarmd_service_autoscale_needed_tasks)
          > max by (service) (swarmd_service_autoscale_max_tasks)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.service }} needs {{ $value }} tasks, more than autoscaling may give it.'
      - alert: SwarmJobFailed
        expr: max by (service) (swarmd_job_last_run_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: The last run of {{ $labels.service }} failed.
      - alert: SwarmNeedsNodes
        expr: max(swarmd_pending_tasks{reason="resources"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} tasks wait for a node with enough processors or memory.'
      - alert: SwarmCertificateEnds
        # They last 90 days, unless the cluster says otherwise, and are renewed when 18 are left at the latest.
        expr: swarmd_certificate_expiry_timestamp_seconds{certificate="node"} - time() < 10 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} was not renewed; its log says why.
      - alert: SwarmDataAtRisk
        expr: max by (volume, hostname, condition) (swarmd_volume_condition) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Volume {{ $labels.volume }} on {{ $labels.hostname }} has the condition {{ $labels.condition }}.'
      - alert: SwarmBackupOverdue
        expr: max by (target) (swarmd_cluster_backup_overdue) == 1
        labels: { severity: warning }
        annotations:
          summary: The backup of the cluster at {{ $labels.target }} is overdue.
