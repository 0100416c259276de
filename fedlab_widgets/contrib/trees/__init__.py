"""Gradient-boosted trees and oblique forests."""
