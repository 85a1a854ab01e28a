{{- include "meridian.refuseMistakes" . -}}
{{- include "meridian.refuseLossOfData" . -}}
{{- $shared := include "meridian.isShared" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "meridian.metadata" (list . "") | nindent 2 }}
  {{- if include "meridian.isGuarded" . }}
  annotations:
    meridian.internal/store: {{ include "meridian.storeId" . }}
    meridian.internal/create: {{ (.Values.journal).create | toString | quote }}
  {{- end }}
spec:
  replicas: {{ include "meridian.replicas" . }}
  serviceName: {{ include "meridian.fullname" . }}-headless
  {{- if $shared }}
  # There is no quorum to protect, so no pod has to wait for another. Upgrades still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "meridian.serverSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "meridian.serverSelector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with include "meridian.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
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
      {{- if (.Values.encryption).kmsPlugin }}
      initContainers:
        {{- include "meridian.kmsPlugin" . | nindent 8 }}
      {{- end }}
      containers:
        - name: meridian
          image: {{ include "meridian.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            {{- include "meridian.command" . | nindent 12 }}
          ports:
            - name: client
              containerPort: 2379
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
            {{- if $shared }}
            - name: peer
              containerPort: 2380
            {{- end }}
            {{- if include "meridian.adminSecret" . }}
            - name: admin
              containerPort: 2383
            {{- end }}
          {{- with include "meridian.envFrom" . | trim }}
          envFrom:
            {{- . | nindent 12 }}
          {{- end }}
          {{- with include "meridian.env" . | trim }}
          env:
            {{- . | nindent 12 }}
          {{- end }}
          {{- if and $shared .Values.shutdownDelaySeconds }}
          # The nodes go on sending connections to a pod for a moment after its deletion. The kubelet
          # itself sleeps here, because the image has no program for that.
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.shutdownDelaySeconds }}}
          {{- end }}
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
            {{- include "meridian.volumeMounts" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "meridian.affinity" . | fromYaml }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "meridian.spread" . | trim }}
      topologySpreadConstraints:
        {{- . | nindent 8 }}
      {{- end }}
      volumes:
        {{- include "meridian.volumes" . | trim | default "[]" | nindent 8 }}
  {{- if include "meridian.hasClaim" . }}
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
