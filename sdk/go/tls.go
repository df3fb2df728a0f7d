package tidings

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// TLSConfigFromEnv returns the configuration for https:// addresses that these environment variables describe:
//
//   - TIDINGS_CACERT: file with the CA certificates to trust
//   - TIDINGS_CAPATH: directory of files with CA certificates to trust
//   - TIDINGS_CLIENT_CERT and TIDINGS_CLIENT_KEY: files with the client's certificate and its key, which can be one file
//   - TIDINGS_TLS_SERVER_NAME: name in the certificates of the agents, if it is not the host of their addresses
//
// All files are in PEM. Without the first two, the client trusts the CA certificates of the system.
func TLSConfigFromEnv() (*tls.Config, error) {
	config := &tls.Config{ServerName: os.Getenv("TIDINGS_TLS_SERVER_NAME")}
	files, err := authorityFiles()
	if err != nil {
		return nil, err
	}
	if files != nil {
		config.RootCAs = x509.NewCertPool()
		found := false
		for _, file := range files {
			text, err := readText(file)
			if err != nil {
				return nil, fmt.Errorf("cannot read the CA certificates: %w", err)
			}
			found = config.RootCAs.AppendCertsFromPEM([]byte(text)) || found
		}
		if !found {
			return nil, errors.New("the files in TIDINGS_CACERT and TIDINGS_CAPATH contain no CA certificate in PEM")
		}
	}
	if certificate := os.Getenv("TIDINGS_CLIENT_CERT"); certificate != "" {
		key := os.Getenv("TIDINGS_CLIENT_KEY")
		if key == "" {
			key = certificate
		}
		pair, err := readKeyPair(certificate, key)
		if err != nil {
			return nil, fmt.Errorf("TIDINGS_CLIENT_CERT, TIDINGS_CLIENT_KEY: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// authorityFiles returns the files of TIDINGS_CACERT and TIDINGS_CAPATH.
func authorityFiles() (files []string, err error) {
	if file := os.Getenv("TIDINGS_CACERT"); file != "" {
		files = append(files, file)
	}
	if directory := os.Getenv("TIDINGS_CAPATH"); directory != "" {
		entries, err := os.ReadDir(directory)
		if err != nil {
			return nil, fmt.Errorf("TIDINGS_CAPATH: %w", err)
		}
		for _, entry := range entries {
			// Stat follows links: the volumes of Kubernetes have one to a directory.
			file := filepath.Join(directory, entry.Name())
			if info, err := os.Stat(file); err != nil || !info.IsDir() {
				files = append(files, file)
			}
		}
	}
	return files, nil
}

func readKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	certificate, err := readText(certificateFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readText(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair([]byte(certificate), []byte(key))
}

// misconfigured is an error that lasts until a person changes the configuration.
type misconfigured struct{ error }

func (err *misconfigured) Unwrap() error { return err.error }

// The client sends a ping on an HTTP/2 connection that has been silent, and closes it if the answer is missing. That also
// removes a dead connection if the deadline of each call is shorter than attemptTime.
const (
	pingAfter   = 10 * time.Second
	pingTimeout = 5 * time.Second
)

// httpsClients provides the client for agents with https:// addresses, and replaces it when its files have changed.
type httpsClients struct {
	lock sync.Mutex
	last lastGood[*http.Client]
	// The versions of the files that the client uses.
	versions []os.FileInfo
}

// get returns a client with this configuration, or with that of the environment if it is nil.
func (clients *httpsClients) get(config *tls.Config) (*http.Client, error) {
	var versions []os.FileInfo
	if config == nil {
		versions = tlsFileVersions()
	}
	clients.lock.Lock()
	defer clients.lock.Unlock()
	if clients.last.isSet && slices.EqualFunc(versions, clients.versions, isSameVersion) {
		return clients.last.value, nil
	}
	if config == nil {
		var err error
		if config, err = TLSConfigFromEnv(); err != nil {
			return clients.last.update(nil, err)
		}
	}
	if clients.last.isSet {
		clients.last.value.CloseIdleConnections()
	}
	clients.versions = versions
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = config
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout}
	return clients.last.update(&http.Client{Transport: transport}, nil)
}

// tlsFileVersions describes those files of TLSConfigFromEnv that exist.
func tlsFileVersions() (versions []os.FileInfo) {
	files, _ := authorityFiles()
	for _, file := range append(files, os.Getenv("TIDINGS_CLIENT_CERT"), os.Getenv("TIDINGS_CLIENT_KEY")) {
		if version, err := os.Stat(file); err == nil {
			versions = append(versions, version)
		}
	}
	return versions
}

func isSameVersion(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// explain adds to the error of a request what to do about it, if the reason is TLS.
func explain(err error) error {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case errors.As(err, &unknown):
		return &misconfigured{fmt.Errorf("%w; set TIDINGS_CACERT to the file with the CA certificate of the cluster", err)}
	case errors.As(err, &name):
		return &misconfigured{fmt.Errorf("%w; use a name of the certificate in the address, or set TIDINGS_TLS_SERVER_NAME to it", err)}
	case errors.Is(err, http.ErrSchemeMismatch):
		return &misconfigured{fmt.Errorf("%w; use http:// in the address", err)}
	}
	return err
}
