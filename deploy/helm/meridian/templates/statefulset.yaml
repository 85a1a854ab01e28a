apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "meridian.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  # A file journal supports exactly one member, so this is not configurable.
  replicas: 1
  serviceName: {{ include "meridian.fullname" . }}-headless
  selector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "meridian.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: meridian
          image: {{ include "meridian.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - meridian
            - --name={{ include "meridian.fullname" . }}
            # A subdirectory, because the volume's root is owned by root.
            - --data-dir=/var/lib/meridian/data
            - --listen-client-urls={{ include "meridian.scheme" . }}://0.0.0.0:2379
            - --advertise-client-urls={{ include "meridian.url" . }}
            - --listen-metrics-urls=http://0.0.0.0:{{ .Values.metrics.port }}
            {{- if .Values.tls.enabled }}
            - --cert-file=/etc/meridian/tls/tls.crt
            - --key-file=/etc/meridian/tls/tls.key
            {{- if .Values.tls.clientCertAuth }}
            - --client-cert-auth=true
            - --trusted-ca-file=/etc/meridian/tls/ca.crt
            {{- end }}
            {{- end }}
            - --quota-backend-bytes={{ int64 .Values.quotaBackendBytes }}
            - --auto-compaction-mode={{ .Values.autoCompaction.mode }}
            - --auto-compaction-retention={{ .Values.autoCompaction.retention }}
            - --watch-progress-notify-interval={{ .Values.watchProgressNotifyInterval }}
            {{- range $flag, $value := .Values.extraFlags }}
            - {{ printf "--%s=%s" $flag $value | quote }}
            {{- end }}
          ports:
            - name: client
              containerPort: 2379
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
          startupProbe:
            httpGet: {path: /readyz, port: metrics}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/meridian
            {{- if .Values.tls.enabled }}
            - name: tls
              mountPath: /etc/meridian/tls
              readOnly: true
            {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      volumes:
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ required "tls.secretName: name the secret with tls.crt, tls.key and ca.crt, or set tls.enabled=false" .Values.tls.secretName }}
            defaultMode: 0440
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- else if not .Values.tls.enabled }}
          []
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
